"""Client library for the Holdfast message queue.

    import holdfast

    client = holdfast.connect()
    jobs = client.declare_queue("jobs")
    jobs.publish({"to": "ada@example.org"})

    jobs.consume(lambda message: print(message.json()), concurrency=8)
    client.run()

Client is the synchronous API, and AsyncClient is the asyncio API. Both reconnect, resume consumer sessions and resend
publishes without creating duplicates. All times are in seconds. The library logs to the logger named "holdfast".
"""

from ._async import AsyncClient, AsyncConsumer, AsyncQueue, AsyncTopic, connect_async
from ._batch import MessageId
from ._errors import Code, HoldfastError, PublishManyError, UsageError
from ._jobs import Job, ScheduleOptions, ScheduleStatus
from ._message import Message, Reject, Retry, Snooze
from ._options import VERSION, ClientOptions, Event
from ._outgoing import Body, Outgoing, PublishOptions
from ._sync import Client, Consumer, Queue, Topic, connect

__version__ = VERSION

__all__ = [
    "AsyncClient",
    "AsyncConsumer",
    "AsyncQueue",
    "AsyncTopic",
    "Body",
    "Client",
    "ClientOptions",
    "Code",
    "Consumer",
    "Event",
    "HoldfastError",
    "Job",
    "Message",
    "MessageId",
    "Outgoing",
    "PublishManyError",
    "PublishOptions",
    "Queue",
    "Reject",
    "Retry",
    "ScheduleOptions",
    "ScheduleStatus",
    "Snooze",
    "Topic",
    "UsageError",
    "connect",
    "connect_async",
]
