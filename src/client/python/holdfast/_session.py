"""The protocol side of a consumer: deliveries, settlements, capacity and resuming.

The session tracks a message from its delivery until the server confirms its settlement, which is an ack or a nack.
After a reconnect, the server replays the messages that are still in flight. The session recognizes those duplicates and
resends the settlements that did not take effect. The consumer that owns the session decides when handlers run.
"""

import asyncio
import math
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from ._batch import MAX_BATCH_ENTRIES, Frame, encode_acks, to_json
from ._connection import Connection
from ._errors import HoldfastError
from ._logging import logger
from ._message import ACK, UNSEEN, CancelReason, Message, Retry, parse_delivery, settlement_for
from ._options import Event
from ._reconnector import CANNOT_RESUME, Cluster, Reconnector
from ._threads import resolve

NOT_IN_FLIGHT = 301
CANNOT_BE_DEAD_LETTER = 305
TRANSACTION_TOO_LARGE = 616
DELIVERY_ENDED = 617
MAX_REQUEST_BYTES = 6 * 1024 * 1024 + 64 * 1024  # the server closes the connection at a longer request
RESUME_TIMEOUT_SECS = 5
REVOCATION_FIELDS = ("deleted", "movedtodlq", "timedout")


@dataclass(eq=False, slots=True)
class Delivery:
    message: Message
    arrived_at: float
    is_open: bool = True  # the message is in flight to this session and has not been settled
    awaits_settlement: bool = False  # its job was withdrawn, and counts as running until the delivery is settled
    on_closed: Callable[[], None] | None = None  # called when is_open becomes False
    on_withdrawn: Callable[[CancelReason], None] | None = None  # set when the message is passed to a handler
    settlement: Frame | None = None
    transaction: "Transaction | None" = None  # if set, its request is sent instead of the settlement
    redelivery: Frame | None = None  # a delivery of the same message that arrived after the settlement was sent

    def close(self) -> None:
        self.is_open = False
        on_closed, self.on_closed = self.on_closed, None
        if on_closed:
            on_closed()

    def is_next_attempt(self, frame: Frame) -> bool:
        """Returns True if this delivery's nack has caused the frame, and False if it was only resent after a resume."""
        settlement = self.settlement or {}
        if "snooze" in settlement:  # a snooze leaves the delivery count unchanged
            return True
        is_returned = "retry" in settlement or "requeue" in settlement
        return is_returned and frame.get("deliveries", 1) > self.message.deliveries

    def may_settle_again(self) -> bool:
        """Returns True for a rejection or a transaction, whose failure requires another settlement."""
        is_rejection = self.settlement and self.settlement is not ACK and self.settlement.keys() <= {"ack", "reason"}
        return bool(is_rejection or self.transaction)


@dataclass(eq=False)
class Transaction:
    """A request that acknowledges deliveries and publishes their outputs atomically."""

    deliveries: list[Delivery]  # only those that were still open when the application acknowledged them
    request: str
    sent_on: Connection | None = None


class Owner(Protocol):
    def capacity(self) -> int:
        """Returns the number of messages that may be in flight now."""

    def delivered(self, delivery: Delivery) -> None:
        """Receives a new message. A call of after_read() follows."""

    def after_read(self) -> None:
        """Is called when the session has processed all frames that have arrived."""

    def wake(self) -> None:
        """Asks the owner to call flush() soon, because the state of the session has changed."""


class Session:
    def __init__(self, cluster: Cluster, queue: str, owner: Owner) -> None:
        self.started: asyncio.Future[None] = asyncio.Future()  # done after the first login
        self._cluster = cluster
        self._queue = queue
        self._owner = owner
        self._connection: Connection | None = None  # set from the login until the logout or the disconnection
        self._session_id: str | None = None
        self._resume_until = 0.0  # if a resume is rejected after this time, the session is abandoned
        self._deliveries: dict[str, Delivery] = {}
        self._unsent: list[Delivery] = []  # settled deliveries that wait for flush()
        self._acks: list[Delivery] = []  # the consecutive acks that will share a batch
        self._capacity = 0  # the last value that was sent
        self._holds: list[Delivery] = []  # the deliveries whose snoozes hold the queue and may be unconfirmed
        self._pending_capacity_requests = 0
        # True while the server resends the in-flight messages after a resume. Settlements wait, because the resent
        # messages show which earlier settlements took effect.
        self._is_catching_up = False
        self._resends_left = 0  # the number of deliveries after which the server has resent all in-flight messages
        self._not_resent: dict[str, Delivery] = {}  # the deliveries from before the resume that it has not resent yet
        self._is_logging_in = False  # if True, the server may already have assigned messages to the session
        self.reconnector = Reconnector(cluster, queue, self, cluster.consumer_dials)

    def settle(self, delivery: Delivery, settlement: Frame) -> None:
        """Records the settlement for the next flush(), unless the delivery is already settled or withdrawn."""
        if not delivery.is_open:
            return
        delivery.close()
        delivery.settlement = settlement
        self._unsent.append(delivery)
        if "hold" in settlement:
            self._holds.append(delivery)
        self._owner.wake()

    def is_holding(self) -> bool:
        """Returns True until the server has confirmed each hold. It then sends nothing until the hold ends."""
        if self._holds:
            self._holds = list(filter(self._is_tracked, self._holds))
        return bool(self._holds)

    def acknowledge(self, deliveries: list[Delivery]) -> None:
        """Settles the deliveries with an ack, and publishes their outputs in the same atomic request.

        That request also lists the withdrawn deliveries, because the outputs may depend on them. The server then
        rejects the whole request.
        """
        transaction = None
        open_deliveries = [delivery for delivery in deliveries if delivery.is_open]
        if outputs := ",".join(output for delivery in deliveries for output in delivery.message._outputs):
            ids = ",".join(f'"{delivery.message.id}"' for delivery in deliveries)
            transaction = Transaction(open_deliveries, f'{{"acks":[{ids}],"publish":[{outputs}]}}')
        for delivery in open_deliveries:
            delivery.transaction = transaction
            self.settle(delivery, ACK)

    def flush(self) -> None:
        """Sends the owner's capacity and then the settlements.

        In the opposite order, the server could deliver a new message while the handler of a settled one is still
        running.
        """
        if not self._connection:
            return
        if self._owner.capacity() != self._capacity:
            self._send_capacity()
        if not self._is_catching_up:
            unsent, self._unsent = self._unsent, []
            for delivery in unsent:
                self._send_settlement(delivery)
            self._send_acks()

    def finish(self) -> None:
        """Logs out if that is possible now. The owner repeats the call after each wake()."""
        if not self._connection:
            if not self._deliveries and not self._is_logging_in:
                self.reconnector.stop()
        elif not self._pending_capacity_requests and not any(map(Delivery.may_settle_again, self._deliveries.values())):
            # The server has confirmed capacity 0, so no delivery is in transit that the logout would count as an
            # attempt.
            self._connection.request('{"logout":true}', lambda reply: self.reconnector.stop())
            self._connection = None

    def time_out(self, error: HoldfastError) -> None:
        """Stops at the close timeout. Reports the error unless only a login was pending."""
        self.reconnector.stop(None if self._is_logging_in and not self._deliveries else error)

    def login(self) -> Frame:
        self._is_logging_in = True
        self._capacity = self._owner.capacity()
        resume = {"sessionid": self._session_id, "replay": True} if self._session_id else {}
        options = {"unconfirmedacks": True, "settleswithdrawn": True}
        return {"role": "subscriber", "capacity": self._capacity, **options, **resume}

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        self._connection = connection
        self._is_logging_in = False
        self._resume_until = math.inf if self._session_id else 0
        self._session_id = reply["sessionid"]
        connection.on_push = self._on_push
        connection.after_read = self._owner.after_read
        connection.keep_alive(reply["settings"]["consumer-timeout-secs"])
        self._unsent = [delivery for delivery in self._deliveries.values() if delivery.settlement]
        self._pending_capacity_requests = 0
        self._is_catching_up = bool(self._unsent)
        if self._is_catching_up or self._capacity == 0:
            self._send_capacity()  # the reply follows the resent in-flight messages, and so marks their end
        self._resends_left = reply.get("resent", 0)
        # The field is absent if the leader has revoked no message of the session.
        self._not_resent = dict(self._deliveries) if "resent" in reply else {}
        self._revoke_not_resent()
        resolve(self.started)
        self._owner.wake()

    def lost(self, error: HoldfastError) -> None:
        self._connection = None
        self._is_logging_in = False
        if error.code == CANNOT_RESUME:
            self._on_resume_rejected(error)
        self._owner.wake()

    def _on_resume_rejected(self, error: HoldfastError) -> None:
        if not self._resume_until:
            # The server does not save a session that never received a message, so nothing was lost.
            self._session_id = None
            return
        # The server may not have noticed yet that the old connection is closed, so retry for a while.
        self._resume_until = min(self._resume_until, time.monotonic() + RESUME_TIMEOUT_SECS)
        if time.monotonic() <= self._resume_until:
            return
        self._session_id = None
        lost = list(self._deliveries.values())
        for delivery in lost:
            self._withdraw(delivery, "session-lost")
        logger.warning("the session on %r was lost, and its %d messages will be redelivered", self._queue, len(lost))
        self._cluster.emit(Event("session-lost", self._queue, error=error))

    def _on_push(self, frame: Frame) -> None:
        if "body" in frame:
            self._on_delivery(frame)
            if self._resends_left:
                self._count_resent(frame["id"])
        elif frame.get("withdrawn"):
            self._on_withdrawn_job(frame["id"])
            if self._resends_left and frame["id"] in self._not_resent:
                self._count_resent(frame["id"])
        elif cause := next((name for name in REVOCATION_FIELDS if frame.get(name)), None):
            self._revoke(self._deliveries.get(frame["id"]), cause)

    def _count_resent(self, message_id: str) -> None:
        self._resends_left -= 1
        self._not_resent.pop(message_id, None)
        self._revoke_not_resent()

    def _on_withdrawn_job(self, message_id: str) -> None:
        """Signals the job's handler, or releases the job if no handler has it. The server repeats this notice."""
        delivery = self._deliveries.get(message_id)
        if not delivery:
            if self._connection:
                self._connection.request(to_json({"id": message_id, **UNSEEN}), lambda reply: None)
        elif not delivery.is_open:
            delivery.redelivery = None
        elif not delivery.on_withdrawn:
            self.settle(delivery, UNSEEN)
        elif not delivery.awaits_settlement:
            logger.warning("the server revoked message %s of %r (replaced or cancelled)", message_id, self._queue)
            delivery.awaits_settlement = True
            delivery.on_withdrawn("revoked")

    def _revoke(self, delivery: Delivery | None, cause: str) -> None:
        # If the message is already settled, the reply to its settlement removes it.
        if delivery and delivery.is_open:
            logger.warning("the server revoked message %s of %r (%s)", delivery.message.id, self._queue, cause)
            self._withdraw(delivery, "revoked")
            self._owner.wake()

    def _revoke_not_resent(self) -> None:
        """Once the server has resent its messages, revokes those that it took back while there was no connection."""
        if not self._resends_left:
            for delivery in self._not_resent.values():
                self._revoke(delivery, "its delivery ended while the consumer was reconnecting")
            self._not_resent = {}

    def _on_delivery(self, frame: Frame) -> None:
        if not self._connection:  # the logout has been sent, so the server will requeue this message
            return
        self._resume_until = math.inf
        known = self._deliveries.get(frame["id"])
        if known and not (self._is_catching_up and known.is_next_attempt(frame)):
            known.redelivery = frame
        else:
            delivery = Delivery(parse_delivery(self._queue, frame), asyncio.get_running_loop().time())
            self._deliveries[frame["id"]] = delivery
            self._owner.delivered(delivery)

    def _send_capacity(self) -> None:
        assert self._connection
        self._capacity = self._owner.capacity()
        self._pending_capacity_requests += 1
        self._connection.request(to_json({"capacity": self._capacity}), self._on_capacity_reply)

    def _on_capacity_reply(self, reply: Frame) -> None:
        self._pending_capacity_requests -= 1
        self._is_catching_up = False
        if "code" in reply:
            self._on_failure(reply)
        self._owner.wake()

    def _send_settlement(self, delivery: Delivery) -> None:
        if not self._connection or not self._is_tracked(delivery):
            return
        assert delivery.settlement
        delivery.redelivery = None
        if delivery.settlement is ACK and not delivery.transaction:
            self._acks.append(delivery)
            if len(self._acks) == MAX_BATCH_ENTRIES:
                self._send_acks()
            return
        self._send_acks()  # the settlements reach the server in the order in which they were made
        if delivery.transaction:
            self._send_transaction(self._connection, delivery.transaction)
            return
        text = to_json({"id": delivery.message.id, **delivery.settlement})
        self._connection.request(text, partial(self._on_settlement_reply, delivery))
        if delivery.settlement is UNSEEN:
            self._forget(delivery)  # any further delivery of this message needs a handler, even a replay

    def _send_acks(self) -> None:
        acks, self._acks = self._acks, []
        if acks and self._connection:
            batch = encode_acks([delivery.message.id for delivery in acks])
            self._connection.request_batch(batch, acks, self._on_settlement_reply)

    def _send_transaction(self, connection: Connection, transaction: Transaction) -> None:
        """Sends the request at most once on each connection.

        Repeating it after a resume is safe: if it has already taken effect, its messages are no longer in flight, and
        the server publishes nothing.
        """
        if transaction.sent_on is connection:
            return
        transaction.sent_on = connection
        on_reply = partial(self._on_transaction_reply, transaction)
        if (size := len(transaction.request.encode())) <= MAX_REQUEST_BYTES:
            connection.request(transaction.request, on_reply)
            return
        reason = f"the request has {size} bytes, but the limit is {MAX_REQUEST_BYTES}"
        # The failure changes the settlements, so it waits until the flush has visited all deliveries of the request.
        asyncio.get_running_loop().call_soon(on_reply, {"code": TRANSACTION_TOO_LARGE, "reason": reason})

    def _on_transaction_reply(self, transaction: Transaction, reply: Frame) -> None:
        """A rejected request leaves its messages in flight, so they are retried as after a failed handler."""
        code = reply.get("code", 0)
        reason = f"ack and publish failed with code {code}: {reply.get('reason')}"
        # DELIVERY_ENDED follows a revocation, or the repetition of a request that has succeeded.
        if code not in (0, DELIVERY_ENDED):
            first = transaction.deliveries[0].message
            logger.error("message %s of %r will be retried: %s", first.id, self._queue, reason)
        for delivery in filter(self._is_tracked, transaction.deliveries):
            if code:
                delivery.transaction, delivery.settlement = None, settlement_for(Retry(reason))
                self._unsent.append(delivery)
            else:
                self._forget(delivery)
        self._owner.wake()

    def _on_settlement_reply(self, delivery: Delivery, reply: Frame) -> None:
        code = reply.get("code", 0)
        if not code and "hold" in (delivery.settlement or {}) and not reply.get("held"):
            text = "message %s of %r was snoozed, but its queue was not held: %s"
            logger.error(text, delivery.message.id, self._queue, "upgrade all nodes, and raise the format version")
        if delivery.may_settle_again():
            self._owner.wake()  # the logout may be waiting for this reply
        if code == CANNOT_BE_DEAD_LETTER:
            delivery.settlement = ACK
            self._send_settlement(delivery)
            self._send_acks()
        elif code not in (0, NOT_IN_FLIGHT):
            self._on_failure(reply)
        elif self._is_tracked(delivery):
            self._forget(delivery)
            # A delivery that arrived while the settlement was pending is only a replay, unless the server rejected the
            # settlement or the delivery is the requested retry.
            if delivery.redelivery and (code == NOT_IN_FLIGHT or delivery.is_next_attempt(delivery.redelivery)):
                self._on_delivery(delivery.redelivery)

    def _on_failure(self, reply: Frame) -> None:
        if self._connection:
            self._connection.end(HoldfastError(reply["code"], reply["reason"]))

    def _is_tracked(self, delivery: Delivery) -> bool:
        return self._deliveries.get(delivery.message.id) is delivery

    def _withdraw(self, delivery: Delivery, reason: CancelReason) -> None:
        was_open = delivery.is_open
        self._forget(delivery)
        if was_open and delivery.on_withdrawn:
            delivery.on_withdrawn(reason)

    def _forget(self, delivery: Delivery) -> None:
        delivery.close()
        del self._deliveries[delivery.message.id]
