"""The library's logger, which every thread may use, also under gevent."""

import logging
import sys
from functools import partial
from typing import Any

from ._gevent import call_application, is_outside_application


class Logger(logging.LoggerAdapter):  # type: ignore[type-arg]
    """Takes none of the locks of the logging module outside the application's thread. See _gevent.py."""

    def __init__(self, name: str) -> None:
        super().__init__(logging.getLogger(name))

    def isEnabledFor(self, level: int) -> bool:
        return bool(level >= self.logger.getEffectiveLevel())

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        if not is_outside_application():
            self.logger.log(level, msg, *args, **{"stacklevel": 2, **kwargs})
        elif self.isEnabledFor(level):
            if kwargs.get("exc_info") is True:
                kwargs["exc_info"] = sys.exc_info()
            call_application(partial(self.logger.log, level, msg, *args, **kwargs))


logger = Logger("holdfast")
