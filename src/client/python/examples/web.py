"""A Flask application that publishes a job for each request.

    pip install flask gunicorn
    gunicorn --preload --workers 4 --bind 127.0.0.1:8000 web:app
    curl --json '{"email": "ada@example.org"}' http://127.0.0.1:8000/signups

The client is created once, before gunicorn forks. Each worker process opens its own connection at its first publish.
The application also starts while the cluster is down, and then responds with the status 503.
"""

import functools
import os

from flask import Flask, request

import holdfast

app = Flask(__name__)
client = holdfast.Client(connect_timeout=10)


@functools.cache
def emails() -> holdfast.Queue:
    """Declares the queue at the first request that reaches the cluster."""
    return client.declare_queue(os.environ.get("QUEUE_PREFIX", "") + "emails")


@app.post("/signups")
def sign_up() -> tuple[dict[str, str], int]:
    address = request.get_json()["email"]
    try:
        # If the browser repeats a request that timed out, the deduplication id prevents a second email.
        job = emails().publish({"to": address}, dedup_id=f"welcome:{address}")
    except holdfast.HoldfastError:
        app.logger.exception("cannot queue the welcome email")
        return {"error": "Please try again later."}, 503
    return {"job": job}, 202
