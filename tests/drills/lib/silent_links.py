"""Publishes with the Python library until it is killed, and prints a line for each confirmation.

The arguments are the addresses of the nodes, to which the host name in HOLDFAST_URL resolves.
"""

import socket
import sys
import time

import holdfast

look_up = socket.getaddrinfo
socket.getaddrinfo = lambda _, *args, **options: [look_up(host, *args, **options)[0] for host in sys.argv[1:]]
queue = holdfast.Client().queue("library")
while True:
    print(queue.publish("probe"), flush=True)
    time.sleep(0.01)
