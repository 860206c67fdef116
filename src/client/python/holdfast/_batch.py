"""Encodes and decodes the binary messages that holdfast-protocol(7) describes under BATCHES."""

import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from struct import Struct, pack
from typing import Any, Literal

Frame = dict[str, Any]
to_json = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode

MAX_BATCH_ENTRIES = 1024
# The server confirms a batch as a whole. With batches below its limit of 256 KiB, it can process one batch while the
# application fills the next.
MAX_BATCH_BYTES = 64 * 1024
PUBLISHES, CONFIRMS, DELIVERIES, ACKS, ACK_RESULTS = range(1, 6)
TYPE_TEXT, TYPE_BINARY = 1, 2
FLAG_BINARY, FLAG_SEQUENCE = 0x1, 0x2
ID_BYTES = 16
CONFIRM_DUPLICATE = 1
JobResult = Literal["created", "kept", "replaced", "in_flight"]
CONFIRM_STARTED = 6
JOB_RESULTS: dict[int, JobResult] = {2: "created", 3: "kept", 4: "replaced", 5: "in_flight", 6: "replaced"}  # by code

_HEADER = Struct("<BH")
_ENTRY = Struct("<HI")
_NUMBERED_ENTRY = Struct("<HIQ")
_DELIVERY = Struct("<16sQIBBII")
_U16 = Struct("<H")


class MessageId(str):
    """The id of a confirmed message.

    is_duplicate is True if nothing was stored because of the deduplication id. The id is then that of the first
    message, which may have been deleted.

    job is the effect of a job id. After "kept" and "in_flight", nothing was stored, and the id is the existing job's.
    started is True if the replaced job was in flight.
    """

    is_duplicate = False
    job: JobResult | None = None
    started = False


def _number(size: int) -> Callable[[int], bytes]:
    """Returns an encoder. A value that does not fit becomes the maximum, which the server rejects with its own code."""
    limit: int = 256**size - 1
    return lambda value: (value if 0 <= value < limit else limit).to_bytes(size, "little")


def _with_length(length_size: int, text: str) -> bytes:
    data = text.encode()
    return len(data).to_bytes(length_size, "little") + data


def _label(text: str) -> bytes:
    return _with_length(2, text)


# The optional fields of a publish, in the order of their encoding.
_FIELDS: list[tuple[int, str, Callable[[Any], bytes]]] = [
    (0x004, "durability", _number(1)),
    (0x008, "priority", _number(1)),
    (0x010, "delay", _number(4)),
    (0x020, "ttl", _number(4)),
    (0x040, "publisherkey", _label),
    (0x080, "dedupid", _label),
    (0x100, "kind", _label),
    (0x200, "topic", _label),
    (0x400, "attributes", lambda attributes: _with_length(4, to_json(attributes))),
    (0x800, "deliverat", _number(8)),
    (0x1000, "jobid", _label),
    (0x2000, "replace", lambda _: b""),
]


def encode_publish(frame: Frame, seq: int) -> bytes:
    """Returns the entry of a publish batch for a request from to_frame(). seq is 0 if the message has no number."""
    body = frame["body"]
    flags, body = (0, body.encode()) if isinstance(body, str) else (FLAG_BINARY, body)
    fields = b""
    if len(frame) > 1:
        for flag, name, encode in _FIELDS:
            if name in frame:
                flags |= flag
                fields += encode(frame[name])
    header = _NUMBERED_ENTRY.pack(flags | FLAG_SEQUENCE, len(body), seq) if seq else _ENTRY.pack(flags, len(body))
    return b"".join((header, fields, body))


def encode_publishes(entries: Sequence[bytes], replied_seq: int) -> bytes:
    """Returns a batch of entries from encode_publish(). No publish up to replied_seq will be sent again."""
    return b"".join([pack("<BHQ", PUBLISHES, len(entries), replied_seq), *entries])


def encode_acks(ids: Sequence[str]) -> bytes:
    return _HEADER.pack(ACKS, len(ids)) + bytes.fromhex("".join(ids).replace("-", ""))


def _format_id(data: bytes) -> str:
    digits = data.hex()
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


# Each of the next three functions decodes the entry at the offset, and returns it with the offset of the next entry.


def _read_confirm(batch: bytes, at: int) -> tuple[Frame, int]:
    code = _U16.unpack_from(batch, at)[0]
    if code > CONFIRM_DUPLICATE and code not in JOB_RESULTS:
        end = at + 4 + _U16.unpack_from(batch, at + 2)[0]
        return {"code": code, "reason": batch[at + 4 : end].decode(errors="replace")}, end
    end = at + 2 + ID_BYTES
    message_id = MessageId(_format_id(batch[at + 2 : end]))
    if code:
        message_id.is_duplicate = code == CONFIRM_DUPLICATE
        message_id.job = JOB_RESULTS.get(code)
        message_id.started = code == CONFIRM_STARTED
    return {"id": message_id}, end


def _read_ack_result(batch: bytes, at: int) -> tuple[Frame, int]:
    code = _U16.unpack_from(batch, at)[0]
    return {"code": code, "reason": "the server rejected an ack"} if code else {}, at + 2


def _read_delivery(batch: bytes, at: int) -> tuple[Frame, int]:
    message_id, received_ms, deliveries, body_type, key_size, other_size, body_size = _DELIVERY.unpack_from(batch, at)
    key_at = at + _DELIVERY.size
    other_at = key_at + key_size
    body_at = other_at + other_size
    end = body_at + body_size
    frame: Frame = json.loads(batch[other_at:body_at]) if other_size else {}
    frame.update(id=_format_id(message_id), received_ms=received_ms, deliveries=deliveries, body=batch[body_at:end])
    if key_size:
        frame["publisherkey"] = batch[key_at:other_at].decode(errors="replace")
    if body_type == TYPE_TEXT:
        with suppress(UnicodeDecodeError):  # a text body that is not UTF-8 is delivered as binary data
            frame["body"] = frame["body"].decode()
    return frame, end


_READERS = {CONFIRMS: _read_confirm, DELIVERIES: _read_delivery, ACK_RESULTS: _read_ack_result}


def decode_batch(batch: bytes) -> tuple[int, list[Frame]]:
    """Returns the kind and the entries of a batch from the server. An entry resembles the corresponding JSON frame."""
    kind, count = _HEADER.unpack_from(batch)
    read, at, entries = _READERS[kind], _HEADER.size, []
    for _ in range(count):
        entry, at = read(batch, at)
        entries.append(entry)
    if at != len(batch):
        raise ValueError("the server sent a batch with the wrong size")
    return kind, entries
