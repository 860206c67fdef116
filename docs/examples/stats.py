"""Prints the queue's counters, one on each line."""
from connection import run

COLUMNS = [
    "messages",
    "publishers",
    "subscribers",
    "saved_sessions",
    "admins",
    "unacked",
    "dead_letters",
    "delayed",
    "durable",
]


async def print_counters(connection):
    await connection.send(cmd="getlivestats")
    values = (await connection.receive())["csv"].split(",")
    for column, value in zip(COLUMNS, values):
        print(f"{column}={value}")


run(print_counters, role="admin")
