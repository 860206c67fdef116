"""A transactional outbox: an order and its message are committed together, or not at all.

    python outbox.py shop.db order ada@example.org
    python outbox.py shop.db relay

The application writes each message to a table in the transaction that changes its data. A relay publishes the rows and
then deletes them. If the relay crashes between those steps, it publishes the rows again, and the queue drops the
duplicates by their deduplication id. That requires a restart within the queue's dedup-window-secs, so the consumer
should still be idempotent.
"""

import json
import os
import sqlite3
import sys
import uuid
from contextlib import closing

import holdfast

# Without AUTOINCREMENT, SQLite reuses ids, and one of two overlapping relays could delete a new row.
SCHEMA = """
CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, email TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS outbox (id INTEGER PRIMARY KEY AUTOINCREMENT, dedup_id TEXT NOT NULL, body TEXT NOT NULL);
"""


def place_order(db: sqlite3.Connection, email: str) -> None:
    with db:  # one transaction, which also succeeds while Holdfast is unreachable
        order = db.execute("INSERT INTO orders (email) VALUES (?)", (email,)).lastrowid
        body = json.dumps({"id": order, "email": email})
        db.execute("INSERT INTO outbox (dedup_id, body) VALUES (?, ?)", (str(uuid.uuid4()), body))


def relay(db: sqlite3.Connection, orders: holdfast.Queue) -> None:
    """Publishes all rows of the outbox. A real service calls this function in a loop and catches HoldfastError."""
    while rows := db.execute("SELECT id, dedup_id, body FROM outbox ORDER BY id LIMIT 500").fetchall():
        messages = [holdfast.Outgoing(json.loads(body), dedup_id=dedup_id) for _, dedup_id, body in rows]
        orders.publish_many(messages, durability=2)
        with db:
            db.executemany("DELETE FROM outbox WHERE id = ?", [(row_id,) for row_id, _, _ in rows])


def main() -> None:
    with closing(sqlite3.connect(sys.argv[1])) as db:
        db.executescript(SCHEMA)
        if sys.argv[2] == "order":
            place_order(db, sys.argv[3])
        else:
            with holdfast.connect() as client:
                relay(db, client.declare_queue(os.environ.get("QUEUE_PREFIX", "") + "orders"))


if __name__ == "__main__":
    main()
