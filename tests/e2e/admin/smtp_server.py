"""Runs aiosmtpd on a free loopback port. Prints the port, and then each mail as a line of JSON.

usage: smtp_server.py starttls|tls|plain|relay|exchange|cram CERTIFICATE KEY PASSWORD OUTAGE

The server has a temporary failure while the file OUTAGE exists, and for the address NAME@... while OUTAGE-NAME
exists. "plain" and "relay" need no login, but "relay" needs STARTTLS. "exchange" offers mechanisms that fail beside
LOGIN, and "cram" offers only one that fails. A mail with the word "spam" is refused.
"""
import asyncio
import email.policy
import json
import os
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult

mode, certificate, key, password, outage = sys.argv[1:]
tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
tls.load_cert_chain(certificate, key)


class Handler:
    async def handle_EHLO(self, server, session, envelope, name, lines):
        session.host_name = name
        offer = {"exchange": "GSSAPI NTLM DIGEST-MD5 CRAM-MD5 LOGIN", "cram": "CRAM-MD5"}.get(mode)
        return [f"250-AUTH {offer}" if offer and line.startswith("250-AUTH") else line for line in lines]

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("gone@"):
            return "550 No such mailbox"
        if address.startswith("broken@"):
            server.transport.abort()
        if os.path.exists(f"{outage}-{address.partition('@')[0]}"):
            return "452 Mailbox full"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        if os.path.exists(outage):
            return "451 Try again later"
        mail = email.message_from_bytes(envelope.content, policy=email.policy.strict)
        text = mail.get_content().replace("\r\n", "\n")
        if "spam" in text:
            return "554 Looks like junk"
        fields = {"client": session.host_name, "recipients": envelope.rcpt_tos, "headers": dict(mail), "text": text}
        print(json.dumps(fields), flush=True)
        return "250 OK"


def authenticate(server, session, envelope, mechanism, login):
    return AuthResult(success=(login.login, login.password) == (b"mailer", password.encode()), handled=False)


def connection():
    return SMTP(
        Handler(),
        hostname="localhost",
        tls_context=tls if mode not in ("tls", "plain") else None,
        require_starttls=True,
        authenticator=authenticate,
        auth_required=mode not in ("plain", "relay"),
        auth_require_tls=mode in ("starttls", "exchange", "cram"),
    )


async def main():
    server = await asyncio.get_running_loop().create_server(
        connection, "127.0.0.1", 0, ssl=tls if mode == "tls" else None
    )
    print(server.sockets[0].getsockname()[1], flush=True)
    await server.serve_forever()


asyncio.run(main())
