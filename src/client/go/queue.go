// Package holdfast is a client library for the Holdfast message queue, with automatic failover.
package holdfast

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"
)

// Values of Error.Code. The server's other codes are listed under FAILURE CODES in holdfast-protocol(7).
const (
	CodeWrongLogin      = 107
	CodeQueueFull       = 210
	CodeQueueMemoryFull = 211
	CodeNoSuchQueue     = 600
	CodeTooLarge        = 605
	CodeInvalid         = 901
	CodeClosed          = 902
	CodeTimeout         = 903
	CodeCertificate     = 904
	CodeUncertain       = 905
	CodeConnection      = 906
)

// Error is the type of every error that this package returns.
type Error struct {
	Code   int
	Reason string
	cause  error
}

func (e *Error) Error() string { return fmt.Sprintf("%s (code %d)", e.Reason, e.Code) }
func (e *Error) Unwrap() error { return e.cause }

func errorf(code int, format string, args ...any) *Error {
	cause := fmt.Errorf(format, args...)
	return &Error{code, cause.Error(), cause}
}

// Event is a connection event or handler failure that is passed to Options.Listener.
type Event struct {
	Type string // "connected", "disconnected", "session-lost" or "handler-failed"
	URL  string
	Err  error
}

// Login holds the credentials for one role.
type Login struct{ Username, Password string }

func (l Login) request(role string) map[string]any {
	return map[string]any{"username": l.Username, "password": l.Password, "role": role, "queuetype": "distribute"}
}

// Options configures Connect. A zero field selects the default.
type Options struct {
	Login                 string        // the path of a JSON credentials file
	Publisher, Subscriber Login         // credentials, as an alternative to that file
	CA                    string        // the path of the CA certificate (default: the system's CAs)
	Listener              func(Event)   // called from several goroutines and must not block
	ConnectTimeout        time.Duration // how long Connect tries to reach the queue (default: 15 s)
	OutageTimeout         time.Duration // how long to try to reconnect (default: no limit)
	CloseTimeout          time.Duration // how long Close waits (default: 30 s)
	MaxPending            int           // the maximum number of unconfirmed publishes (default: 1000)
	Heartbeat             time.Duration // the heartbeat interval (default: 2 s)
}

// Queue is a client for a queue, topic or subscription. It is safe for concurrent use.
type Queue struct {
	options              Options
	urls                 []string
	roots                *x509.CertPool
	pendingSlots         chan *publish // a semaphore with one element per unconfirmed publish
	publishes            chan *publish // read by runPublisher
	lastSeq, repliedSeq  uint64        // the sequence numbers of the last publish and the last reply, for runPublisher only
	consuming            sync.RWMutex  // each running Consume holds a read lock
	closing, closed      context.Context
	beginClose, endClose context.CancelFunc
	closeOnce            sync.Once
	closeErr             error
}

// Connect returns a Queue when it is reachable at one of the comma-separated addresses. Publish and Consume log in on
// first use. ctx applies only to this call.
func Connect(ctx context.Context, addresses string, options Options) (*Queue, error) {
	options.OutageTimeout = orDefault(options.OutageTimeout, 100*365*24*time.Hour)
	options.CloseTimeout = orDefault(options.CloseTimeout, 30*time.Second)
	options.MaxPending = orDefault(options.MaxPending, 1000)
	options.Heartbeat = orDefault(options.Heartbeat, 2*time.Second)
	if options.Listener == nil {
		options.Listener = func(Event) {}
	}
	q := &Queue{options: options, urls: strings.Split(strings.ReplaceAll(addresses, ", ", ","), ",")}
	for _, address := range q.urls {
		if u, err := url.Parse(address); err != nil || u.Scheme != "wss" || u.Host == "" {
			return nil, errorf(CodeInvalid, "%q is not a wss:// address", address)
		}
	}
	if err := q.readFiles(); err != nil {
		return nil, errorf(CodeInvalid, "invalid Login or CA: %w", err)
	}
	probe := q.newReconnector(orDefault(options.ConnectTimeout, 15*time.Second))
	if _, err := probe.connect(ctx, nil); err != nil {
		return nil, err
	}
	probe.ws.CloseNow()
	q.pendingSlots, q.publishes = make(chan *publish, options.MaxPending), make(chan *publish, options.MaxPending)
	q.closing, q.beginClose = context.WithCancel(context.Background())
	q.closed, q.endClose = context.WithCancel(context.Background())
	go q.runPublisher()
	return q, nil
}

func (q *Queue) readFiles() error {
	if q.options.CA != "" {
		pem, err := os.ReadFile(q.options.CA)
		if err != nil {
			return err
		}
		q.roots = x509.NewCertPool()
		q.roots.AppendCertsFromPEM(pem)
	}
	if q.options.Login == "" {
		return nil
	}
	// The file contains one login for all roles or one login per role. The roles may be nested under "logins".
	roles := struct{ Publisher, Subscriber *Login }{&q.options.Publisher, &q.options.Subscriber}
	text, err := os.ReadFile(q.options.Login)
	for _, form := range []any{roles.Publisher, roles.Subscriber, &roles, &struct{ Logins any }{&roles}} {
		if err == nil {
			err = json.Unmarshal(text, form)
		}
	}
	return err
}

// Close waits for running handlers, acks and publishes, then logs out. A handler must not wait for Close.
func (q *Queue) Close() error {
	q.closeOnce.Do(func() {
		defer q.endClose()
		deadline := time.AfterFunc(q.options.CloseTimeout, q.endClose)
		q.beginClose()
		q.consuming.Lock() // stop the consumers first, because their handlers may still publish
		defer q.consuming.Unlock()
		for i := 0; i < cap(q.pendingSlots); i++ {
			put(q.closed, q.pendingSlots, nil) // once Close holds every slot, no publish is unconfirmed
		}
		if !deadline.Stop() {
			q.closeErr = errorf(CodeTimeout, "close timed out before all messages were confirmed")
		}
	})
	return q.closeErr
}

func orDefault[T int | time.Duration](value, fallback T) T {
	if value > 0 {
		return value
	}
	return fallback
}
