"""The errors that the library raises."""

from enum import IntEnum

from ._batch import MessageId


class Code(IntEnum):
    """The error codes that an application is likely to handle. Codes 900 to 919 come from the library itself."""

    WRONG_LOGIN = 107
    QUEUE_FULL = 210
    QUEUE_MEMORY_FULL = 211
    NO_SUCH_QUEUE = 600
    TOO_LARGE = 605
    NOT_FOUND = 609
    MEMORY_SHARE = 649
    NOT_PERMITTED = 660
    QUOTA_CONNECTIONS = 670
    QUOTA_QUEUES = 673
    QUOTA_STORED_BYTES = 674
    QUOTA_PUBLISH_RATE = 675
    QUOTA_PUBLISH_BYTES_RATE = 676
    INVALID = 901
    CLOSED = 902
    TIMEOUT = 903
    CERTIFICATE = 904
    UNCERTAIN = 905
    CONNECTION = 906


class HoldfastError(Exception):
    """The base class of all library and server errors.

    code is a value of Code, or another code from FAILURE CODES in holdfast-protocol(7). reason is a text for people.
    """

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(code, reason)
        self.code = code
        self.reason = reason

    def __str__(self) -> str:
        return f"{self.reason} (code {self.code})"


class UsageError(HoldfastError):
    """A call came from a thread, event loop or process in which it cannot work. The code is INVALID."""

    def __init__(self, reason: str) -> None:
        super().__init__(Code.INVALID, reason)

    def __reduce__(self) -> tuple[type, tuple[object, ...]]:
        return type(self), (self.reason,)


class PublishManyError(HoldfastError):
    """At least one message of publish_many() failed. The code is that of the first failure.

    results has one element for each message, in order: its id, or the HoldfastError with which it failed.
    """

    def __init__(self, results: list[MessageId | HoldfastError]) -> None:
        errors = [result for result in results if isinstance(result, HoldfastError)]
        super().__init__(errors[0].code, f"{len(errors)} of {len(results)} messages failed: {errors[0].reason}")
        self.results = results

    def __reduce__(self) -> tuple[type, tuple[object, ...]]:
        return type(self), (self.results,)


def check(condition: object, reason: str, code: Code = Code.INVALID) -> None:
    """Raises HoldfastError if the condition is false."""
    if not condition:
        raise HoldfastError(code, reason)
