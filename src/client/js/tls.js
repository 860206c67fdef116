// The TLS state that all connections of a client share: the trusted certificate authorities and the resumable sessions.
"use strict";
const { checkServerIdentity, createSecureContext } = require("node:tls");

class Tls {
  #secureContext;
  // The latest TLS session with each host name: { certificate, ticket }. Node.js resumes a session only with the name for
  // which it has verified the certificate.
  #sessions = new Map();

  /** ca contains the trusted certificates in PEM format. If it is undefined, Node's default trust store applies. */
  constructor(ca) {
    this.#secureContext = createSecureContext({ ca });
  }

  /**
   * Prepares a connection to the URL. Returns the options for tls.connect(), and a function save(socket) that stores the
   * connection's TLS session. Call save() after the server has sent data, because the session ticket precedes that data.
   */
  prepare(url) {
    const host = new URL(url).hostname.replace(/^\[|\]$/g, "");
    this.#deleteExpiredSessions();
    const offered = this.#sessions.get(host);
    let certificate = offered?.certificate;
    const options = {
      secureContext: this.#secureContext,
      session: offered?.ticket,
      // Node calls this function only in a full handshake.
      checkServerIdentity: (name, presented) => checkServerIdentity(name, (certificate = presented)),
    };
    return { options, save: (socket) => this.#sessions.set(host, { certificate, ticket: socket.getSession() }) };
  }

  /** Deletes the sessions whose certificate has expired. A server could otherwise renew their tickets indefinitely. */
  #deleteExpiredSessions() {
    for (const [host, { certificate }] of this.#sessions) {
      const isValid = Date.now() < Date.parse(certificate?.valid_to);
      if (!isValid) this.#sessions.delete(host);
    }
  }
}

module.exports = { Tls };
