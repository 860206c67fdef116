"""The relay of ../README.md, with Qpid Proton."""
import sys

import proton
import proton.utils

url, inbox_address, outbox_address = sys.argv[1:]
client = proton.utils.BlockingConnection(url, timeout=60)
inbox = client.create_receiver(inbox_address, credit=4)
outbox = client.create_sender(outbox_address)

# A binary body is a view of its message's memory, so the message must outlive it.
while (body := (message := inbox.receive()).body) != "stop":
    if isinstance(body, str):
        outbox.send(proton.Message(body.upper()))
    else:
        outbox.send(proton.Message(bytes(body)[::-1], inferred=True))
    inbox.accept()
inbox.accept()

try:
    sys.exit(f"A message arrived after stop: {inbox.receive(timeout=0.2)}")
except proton.Timeout:
    client.close()
