"""A Dramatiq application whose queues have tags. The environment variable TEAM is the value of the tag `team`.

`python tasks.py` sends the jobs, and `dramatiq tasks` runs them.
"""
import os

import dramatiq
from dramatiq_sqs import SQSBroker

dramatiq.set_broker(SQSBroker(namespace="shop", dead_letter=True, tags={"team": os.environ["TEAM"]}))


@dramatiq.actor(max_retries=0)
def invert(number):
    print(f"1/{number} is {1 / number}", flush=True)


if __name__ == "__main__":
    for number in (0, 2, 4):
        invert.send(number)
