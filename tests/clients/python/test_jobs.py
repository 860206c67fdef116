"""Tests the argument types that only the Python library has for jobs and schedules."""

import asyncio
import json
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from support import WAIT_SECS, Case, ctl, long

import holdfast


class Jobs(Case):
    def test_mistakes_in_arguments_are_invalid(self):
        for reason, call in [
            ("time zone", lambda: self.queue.publish("a", deliver_at=datetime(2100, 1, 1))),
            ("time zone", lambda: self.queue.reschedule_job("a", deliver_at=4102444800)),
            ("either", lambda: self.queue.reschedule_job("a", deliver_at=datetime.now(UTC), delay=0)),
            ("job id", lambda: holdfast.Message("a").publish_on_ack(self.queue, "b", job_id="c")),
            ("option: timezone", lambda: self.queue.declare_schedule("s", "a", cron="0 2 * * *", timezone="UTC")),
            ("not bytes", lambda: self.queue.declare_schedule("s", b"a", every=5)),
            ("whole number.*0.5", lambda: self.queue.declare_schedule("s", "a", every=0.5)),
            ("whole number.*1.5", lambda: self.queue.declare_schedule("s", "a", every=timedelta(seconds=1.5))),
            ("time_zone must", lambda: self.queue.declare_schedule("s", "a", cron="@daily", time_zone=2)),
        ]:
            with self.assertRaisesRegex(holdfast.HoldfastError, f"{reason}.*901"):
                call()

    def test_an_async_client_declares_a_schedule_with_json_and_a_timedelta(self):
        async def declare():
            async with holdfast.AsyncClient(connect_timeout=WAIT_SECS) as client:
                return await client.queue(self.queue.name).declare_schedule("s", {"a": 1}, every=timedelta(days=365))

        next_ms = round(asyncio.run(declare()).next_at.timestamp() * 1000)
        shown = json.loads(ctl("schedule", "show", "s", "--queue", self.queue.name))
        self.assertEqual((shown["body"], shown["every_secs"], shown["next_ms"]), ('{"a":1}', 365 * 86400, next_ms))
        self.assertEqual(shown["attributes"], {"content-type": "application/json"})

    def test_a_time_zone_can_be_a_zoneinfo(self):
        status = self.queue.declare_schedule("s", "a", cron="0 12 1 1 *", time_zone=ZoneInfo("Asia/Tokyo"))
        self.assertEqual(status.next_at.astimezone(UTC).hour, 3)

    @long
    def test_a_burst_of_cancellations_needs_few_file_descriptors(self):
        self.queue.publish_many([holdfast.Outgoing("a", job_id=str(n)) for n in range(200)])
        output = self.script(
            """
            import resource
            async def cancel():
                async with holdfast.AsyncClient(on_event=print) as other:
                    print(set(await asyncio.gather(*(other.queue(queue.name).cancel_job(str(n)) for n in range(200)))))
            resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
            asyncio.run(cancel())
        """
        ).finish()
        self.assertIn("{'cancelled'}", output)
        self.assertNotIn("open files", output)
