package holdfast

import (
	"crypto/tls"
	"sync"
)

// A sessionCache holds the TLS sessions of a client. If it has no session for a host name, it returns the latest session
// with any node, because the nodes of a cluster resume each other's sessions. That is safe, because crypto/tls offers a
// session only if the certificate that was verified for the session is also valid for the new host name.
type sessionCache struct {
	lock   sync.Mutex
	byHost map[string]*tls.ClientSessionState
	latest *tls.ClientSessionState
}

func (c *sessionCache) Get(host string) (*tls.ClientSessionState, bool) {
	c.lock.Lock()
	defer c.lock.Unlock()
	session := c.byHost[host]
	if session == nil {
		session = c.latest
	}
	return session, session != nil
}

// Put stores a session. It ignores nil, with which crypto/tls removes the session after any failed handshake. Handshakes
// often fail during a failover, and the session is still valid at the next node.
func (c *sessionCache) Put(host string, session *tls.ClientSessionState) {
	if session == nil {
		return
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.byHost == nil {
		c.byHost = map[string]*tls.ClientSessionState{}
	}
	c.byHost[host], c.latest = session, session
}
