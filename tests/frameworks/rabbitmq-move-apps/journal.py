"""Records what happens to each job in the file `journal`, which all programs share.

A job's id is STAGE-APPLICATION-KIND-NUMBER.
"""

import os
from pathlib import Path

DIRECTORY = Path(os.environ["JOURNAL_DIR"])


def record(event: str, job: str) -> None:
    with (DIRECTORY / "journal").open("a") as file:
        file.write(f"{event} {job}\n")


def is_broken(job: str) -> bool:
    """Returns whether the job fails on each attempt. The test repairs the jobs of a stage by creating a file."""
    return "-dead-" in job and not (DIRECTORY / f"repaired-{job.split('-')[0]}").exists()
