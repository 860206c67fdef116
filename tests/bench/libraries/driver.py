"""The load of the Python libraries. `run` describes the arguments and the output."""

import asyncio
import os
import sys
import threading
import time
from collections.abc import Awaitable, Callable

library, mode, queue = sys.argv[1:4]
count, concurrency = map(int, sys.argv[4:6])
redis_port = int(os.environ.get("BENCH_REDIS_PORT", "0"))
BODY = {"data": "x" * 100}
CHUNK = 1 if mode == "one" else 1000
lock = threading.Lock()
done, reported_at = 0, 0.0


def tick(amount: int) -> None:
    global done, reported_at
    with lock:
        done += amount
        if (now := time.monotonic()) > reported_at + 0.02 or done == count:
            reported_at = now
            os.write(1, b"%d\n" % done)


def job(_body: object) -> None:
    tick(1)


def publish(one: Callable[[], object], many: Callable[[], object]) -> None:
    send = one if mode == "one" else many
    while done < count:
        send()
        tick(CHUNK)


async def publish_async(one: Callable[[], Awaitable[object]], many: Callable[[], Awaitable[object]]) -> None:
    send = one if mode == "one" else many
    while done < count:
        await send()
        tick(CHUNK)


def run_holdfast() -> None:
    import holdfast

    with holdfast.connect() as client:
        jobs = client.queue(queue)
        if mode == "work":
            jobs.consume(lambda message: job(message.json()), concurrency=concurrency)
            client.run()
        publish(lambda: jobs.publish(BODY), lambda: jobs.publish_many([BODY] * CHUNK))


async def run_holdfast_async() -> None:
    import holdfast

    async def handle(message: holdfast.Message) -> None:
        job(message.json())

    async with await holdfast.connect_async() as client:
        jobs = client.queue(queue)
        if mode == "work":
            await jobs.consume(handle, concurrency=concurrency)
            await client.run()
        await publish_async(lambda: jobs.publish(BODY), lambda: jobs.publish_many([BODY] * CHUNK))


def run_dramatiq() -> None:
    import dramatiq
    from dramatiq.brokers.redis import RedisBroker

    dramatiq.set_broker(broker := RedisBroker(host="127.0.0.1", port=redis_port))
    actor = dramatiq.actor(job, queue_name=queue)
    if mode == "work":
        dramatiq.Worker(broker, worker_threads=concurrency).start()
        threading.Event().wait()
    publish(lambda: actor.send(BODY), lambda: dramatiq.group([actor.message(BODY) for _ in range(CHUNK)]).run())


def run_rq() -> None:
    import redis
    import rq

    jobs = rq.Queue(queue, connection=redis.Redis("127.0.0.1", redis_port))
    if mode == "work":  # The default worker forks for each job, and is much slower than this one.
        rq.SimpleWorker([jobs], connection=jobs.connection).work(logging_level="WARNING")
    call = {"func": "__main__.job", "args": (BODY,), "result_ttl": 0}
    publish(lambda: jobs.enqueue_call(**call), lambda: jobs.enqueue_many([jobs.prepare_data(**call)] * CHUNK))


async def run_arq() -> None:
    import arq

    async def handle(_context: object, body: object) -> None:
        job(body)

    pool = await arq.create_pool(arq.connections.RedisSettings("127.0.0.1", redis_port), default_queue_name=queue)
    if mode == "work":  # The default poll_delay would limit the rate to about 200 jobs per second.
        options = {"max_jobs": concurrency, "poll_delay": 0.001, "keep_result": 0}
        await arq.Worker([arq.func(handle, name="job")], queue_name=queue, redis_pool=pool, **options).main()

    async def many() -> None:  # arq has no call for many jobs, and needs a connection for each concurrent call.
        for _ in range(CHUNK // 20):
            await asyncio.gather(*(pool.enqueue_job("job", BODY) for _ in range(20)))

    await publish_async(lambda: pool.enqueue_job("job", BODY), many)


if library in ("holdfast-async", "arq"):
    asyncio.run(run_arq() if library == "arq" else run_holdfast_async())
else:
    {"holdfast": run_holdfast, "Dramatiq": run_dramatiq, "RQ": run_rq}[library]()
