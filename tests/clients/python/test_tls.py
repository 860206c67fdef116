"""Tests which TLS sessions the library offers for resumption."""

import unittest
from unittest import mock

from holdfast._tls import Tls


class Resumption(unittest.TestCase):
    def test_a_session_is_offered_only_until_its_certificate_expires(self):
        for year, expected in (2999, "ticket"), (2001, None):
            certificate = {"subjectAltName": [("DNS", "*.example.net")], "notAfter": f"Jan  1 00:00:00 {year} GMT"}
            connection = mock.Mock(server_hostname="a.example.net", session="ticket")
            connection.getpeercert.return_value = certificate
            tls = Tls(None)
            tls.save(connection)
            for host in "a.example.net", "b.example.net":
                self.assertEqual(tls._find_session(host), expected)
