"""The commands for pending jobs and schedules. A target is the name of a queue, or "topics/NAME"."""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, TypedDict, cast
from zoneinfo import ZoneInfo

from . import _control
from ._batch import Frame
from ._errors import Code, HoldfastError, check
from ._message import from_milliseconds
from ._options import Duration, to_utc, to_whole_seconds
from ._outgoing import to_frame
from ._reconnector import Cluster

NO_SUCH_JOB, JOB_IN_FLIGHT = 226, 227

CancelResult = Literal["cancelled", "not_found", "in_flight"]
RescheduleResult = Literal["rescheduled", "not_found", "in_flight"]
ScheduleBody = str | Mapping[str, Any] | list[Any]


@dataclass(frozen=True)
class Job:
    """A pending or finished message that has a job id."""

    id: str
    """The message id."""
    state: Literal["waiting", "delayed", "retrying", "in_flight", "finished"]
    ready_at: datetime | None
    """The time from which a pending job can be delivered."""
    outcome: str | None
    """For example "acked", "dead" or "cancelled". This and the following fields are None for a pending job."""
    finished_at: datetime | None
    attempts: int | None
    duration: timedelta | None
    """The time from the last delivery to the outcome."""
    consumer: str | None
    """None without the inspect or manage permission."""
    last_error: str | None
    """None without the inspect or manage permission."""


class ScheduleOptions(TypedDict, total=False):
    """The options of a schedule. Set either cron or every. None is the same as omitting an option.

    cron          A cron expression, such as "0 2 * * *".
    time_zone     The zone of the expression, such as "Europe/Berlin", or a ZoneInfo. The default is UTC.
    every         An interval of up to 366 days, in seconds or as a timedelta. It must be whole seconds.
    skip_overlap  If True, an occurrence is skipped while the previous message is unfinished.

    key, kind, subject and attributes are those of PublishOptions.
    """

    cron: str | None
    time_zone: str | ZoneInfo | None
    every: Duration | None
    skip_overlap: bool | None
    key: str | None
    kind: str | None
    subject: str | None
    attributes: Mapping[str, str] | None


@dataclass(frozen=True)
class ScheduleStatus:
    """The progress of a schedule. created and changed report the effect of declare_schedule()."""

    state: Literal["active", "paused", "failing"]
    failure: str | None
    """The reason why the schedule cannot publish."""
    next_at: datetime | None
    """The next occurrence, or None if the schedule is paused."""
    last_at: datetime | None
    last_id: str | None
    """The id of the last message."""
    published: int
    skipped: int
    created: bool
    changed: bool


async def get_job(cluster: Cluster, queue: str, job_id: str) -> Job | None:
    frame = {"cmd": "job show", "queue": queue, "job": job_id}
    try:
        result = await _control.request(cluster, f"look up the job {job_id!r}", frame)
    except HoldfastError as error:
        if error.code != NO_SUCH_JOB:
            raise
        return None
    return Job(
        id=result["id"],
        state=result["state"],
        ready_at=from_milliseconds(result.get("ready_ms")),
        outcome=result.get("outcome"),
        finished_at=from_milliseconds(result.get("finished_ms")),
        attempts=result.get("attempts"),
        duration=timedelta(milliseconds=result["duration_ms"]) if "duration_ms" in result else None,
        consumer=result.get("consumer"),
        last_error=result.get("last_error"),
    )


async def _change_job(cluster: Cluster, verb: str, queue: str, job_id: str, fields: Frame) -> str:
    # The request id lets the server recognize a retry, which could otherwise change a newer job with the same id.
    frame = {"cmd": f"job {verb}", "queue": queue, "job": job_id, "request-id": secrets.token_hex(16), **fields}
    try:
        return str((await _control.request(cluster, f"{verb} the job {job_id!r}", frame))["result"])
    except HoldfastError as error:
        if error.code not in (NO_SUCH_JOB, JOB_IN_FLIGHT):
            raise
        return "not_found" if error.code == NO_SUCH_JOB else "in_flight"


async def cancel_job(cluster: Cluster, queue: str, job_id: str, in_flight: bool) -> CancelResult:
    fields: Frame = {"in-flight": True} if in_flight else {}
    return cast(CancelResult, await _change_job(cluster, "cancel", queue, job_id, fields))


async def reschedule_job(
    cluster: Cluster, queue: str, job_id: str, deliver_at: datetime | None, delay: Duration | None
) -> RescheduleResult:
    fields: Frame = {}
    if deliver_at is not None:
        fields["at"] = to_utc("deliver_at", deliver_at).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    if delay is not None:
        fields["delay"] = to_whole_seconds("delay", delay)
    check(len(fields) == 1, "reschedule_job needs either deliver_at or delay")
    return cast(RescheduleResult, await _change_job(cluster, "reschedule", queue, job_id, fields))


async def call_schedule(cluster: Cluster, verb: str, target: str, name: str, fields: Frame | None = None) -> Frame:
    frame = {"cmd": f"schedule {verb}", "queue": target, "name": name, **(fields or {})}
    return await _control.request(cluster, f"{verb} the schedule {name!r}", frame)


async def _call_if_present(cluster: Cluster, verb: str, target: str, name: str) -> Frame | None:
    try:
        return await call_schedule(cluster, verb, target, name)
    except HoldfastError as error:
        if error.code != Code.NOT_FOUND:
            raise
        return None


def _parse_status(result: Frame) -> ScheduleStatus:
    return ScheduleStatus(
        state=result["state"],
        failure=result.get("failure"),
        next_at=from_milliseconds(result.get("next_ms")),
        last_at=from_milliseconds(result.get("last_ms")),
        last_id=result.get("last_id"),
        published=result["published"],
        skipped=result["skipped"],
        created=result.get("created", False),
        changed=result.get("changed", False),
    )


async def declare_schedule(
    cluster: Cluster, target: str, name: str, body: ScheduleBody, options: ScheduleOptions
) -> ScheduleStatus:
    unknown = options.keys() - ScheduleOptions.__optional_keys__
    check(not unknown, f"unknown schedule option: {', '.join(sorted(unknown))}")
    fields: Frame = {option.replace("_", "-"): value for option, value in options.items() if value is not None}
    check(("cron" in fields) != ("every" in fields), "declare_schedule needs either cron or every")
    if "every" in fields:
        every = fields["every"].total_seconds() if isinstance(fields["every"], timedelta) else fields["every"]
        fields["every"] = to_whole_seconds("every", every)
        check(fields["every"] == every, f"every must be a whole number of seconds, not {every!r}")
    if (zone := fields.get("time-zone")) is not None:
        fields["time-zone"] = zone.key if isinstance(zone, ZoneInfo) else zone
        check(isinstance(fields["time-zone"], str), f"time_zone must be a name or a named ZoneInfo, not {zone!r}")
    if fields.pop("skip-overlap", False):
        fields["overlap"] = "skip"
    fields |= to_frame(body, {"attributes": fields.pop("attributes", None)})
    check(isinstance(fields["body"], str), "the body of a schedule must be str, dict or list, not bytes")
    return _parse_status(await call_schedule(cluster, "declare", target, name, fields))


async def get_schedule(cluster: Cluster, target: str, name: str) -> ScheduleStatus | None:
    result = await _call_if_present(cluster, "show", target, name)
    return None if result is None else _parse_status(result)


async def delete_schedule(cluster: Cluster, target: str, name: str) -> bool:
    return await _call_if_present(cluster, "delete", target, name) is not None
