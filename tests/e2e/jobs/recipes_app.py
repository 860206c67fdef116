"""The module `app` of docs/guides/recipes.md. It prints its work for recipes.test.mjs."""

import os
import time
from collections.abc import Callable, Iterator
from functools import partial

PROVIDER_URL = os.environ["TEST_HTTP_URL"] + "/provider"
DYING_PAGE = 2


def work(line: str) -> None:
    os.write(1, f"{line}\n".encode())
    time.sleep(0.1)


def export_steps(name: str) -> Iterator[Callable[[], None]]:
    """Yields two seconds of work for the export "short", and otherwise ten minutes."""
    try:
        for number in range(20 if name == "short" else 6000):
            yield partial(work, f"{name} step {number}")
    finally:
        work(f"{name} ended")


def endpoint_of(customer: str) -> str:
    return f"{os.environ['TEST_HTTP_URL']}/{customer}"


def render(page: dict[str, object]) -> None:
    if page["id"] == "torn" and page["number"] == DYING_PAGE:
        raise ValueError("the page is unreadable")
