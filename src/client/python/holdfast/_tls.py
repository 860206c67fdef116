"""The TLS state that all connections of a client share: the trusted certificate authorities and resumable sessions."""

import ssl
import time
from typing import Any

from ._errors import Code, HoldfastError


def _is_valid_for(certificate: dict[str, Any], host: str) -> bool:
    """Returns True if the certificate lists the host, either literally or with a wildcard as the whole first label."""
    names = {(kind, name.lower()) for kind, name in certificate.get("subjectAltName", ()) if isinstance(name, str)}
    if ":" in host or host.replace(".", "").isdigit():
        return ("IP Address", host) in names
    domain = host.partition(".")[2]
    return ("DNS", host) in names or ("." in domain and ("DNS", f"*.{domain}") in names)


def _has_expired(certificate: dict[str, Any]) -> bool:
    return "notAfter" not in certificate or ssl.cert_time_to_seconds(certificate["notAfter"]) <= time.time()


class Tls:
    """Provides an SSL context whose connections resume the sessions that save() has stored.

    ca is the text of the trusted certificates, or None for the system's trust store.
    """

    def __init__(self, ca: str | None) -> None:
        try:
            self.context = ssl.create_default_context(cadata=ca)
        except (ssl.SSLError, ValueError) as cause:
            remedy = "convert DER or PKCS#12, and save the file as UTF-8"
            raise HoldfastError(
                Code.INVALID, f"the CA file has no valid PEM certificate ({remedy}): {cause}"
            ) from cause
        # The latest session with each host, and the certificate that was verified for the session.
        self._sessions: dict[str | None, tuple[ssl.SSLSession, dict[str, Any]]] = {}
        find_session = self._find_session

        class ResumingObject(ssl.SSLObject):
            """Sets the session before the handshake starts, because asyncio has no parameter for a session."""

            has_started = False

            def do_handshake(self) -> None:
                if not self.has_started and (session := find_session(self.server_hostname or "")):
                    self.session = session
                self.has_started = True
                super().do_handshake()

        self.context.sslobject_class = ResumingObject

    def save(self, connection: ssl.SSLObject | None) -> None:
        """Stores a connection's session. Call it after the server has sent data, which follows the session ticket."""
        if connection and (session := connection.session):
            self._sessions[connection.server_hostname] = session, connection.getpeercert() or {}

    def _find_session(self, host: str) -> ssl.SSLSession | None:
        """Returns a session with the host, or with another node whose certificate is also valid for the host.

        Ignores a session whose certificate has expired. Both checks are essential, because a server that resumes a
        session presents no certificate, and can renew the session's ticket indefinitely.
        """
        saved = {name: entry for name, entry in self._sessions.items() if not _has_expired(entry[1])}
        if host in saved:
            return saved[host][0]
        return next((session for session, certificate in saved.values() if _is_valid_for(certificate, host)), None)
