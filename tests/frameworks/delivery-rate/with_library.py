"""`python with_library.py COUNT` sends jobs, and `python with_library.py` runs them. Each job calls $API."""
import os
import sys
from urllib.request import urlopen

import holdfast


def call(message):
    urlopen(f"{os.environ['API']}/{message.json()['job']}").close()


client = holdfast.connect()
queue = client.queue("library")
if len(sys.argv) > 1:
    queue.publish_many([{"job": number} for number in range(int(sys.argv[1]))])
else:
    queue.consume(call)
    client.run()
client.close()
