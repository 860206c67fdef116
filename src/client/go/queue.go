// Package holdfast is the client of the Holdfast message queue: it publishes and consumes through failovers.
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

// Values of Error.Code. FAILURE CODES in holdfast-protocol(7) has the server's others.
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

// Event is what a listener is told.
type Event struct {
	Type string // "connected", "disconnected", "session-lost" or "handler-failed"
	URL  string
	Err  error
}

// Login is a name with its password.
type Login struct{ Username, Password string }

func (l Login) request(role string) map[string]any {
	return map[string]any{"username": l.Username, "password": l.Password, "role": role, "queuetype": "distribute"}
}

// Options are those of Connect. Zero stands for the default.
type Options struct {
	Login                 string        // the path of a JSON file of logins
	Publisher, Subscriber Login         // in place of that file
	CA                    string        // the path of the certificate authority; else the system's
	Listener              func(Event)   // is called by several goroutines, and must not block
	ConnectTimeout        time.Duration // 15 s
	OutageTimeout         time.Duration // none
	CloseTimeout          time.Duration // 30 s
	MaxPending            int           // 1000
	DedupWindow           time.Duration // 300 s
	Heartbeat             time.Duration // 2 s
}

// Queue is a queue, a topic or a subscription. Goroutines may share it.
type Queue struct {
	options              Options
	urls                 []string
	roots                *x509.CertPool
	room                 chan *publish // has an element for each unconfirmed publish
	publishes            chan *publish // to runPublisher
	consuming            sync.RWMutex  // each Consume holds it for reading
	closing, closed      context.Context
	beginClose, endClose context.CancelFunc
	closeOnce            sync.Once
	closeErr             error
}

// Connect returns when one of the addresses, separated by commas, leads to the queue.
// Publish and Consume log in when first used. ctx is for this call only.
func Connect(ctx context.Context, addresses string, options Options) (*Queue, error) {
	options.OutageTimeout = orDefault(options.OutageTimeout, 100*365*24*time.Hour)
	options.CloseTimeout = orDefault(options.CloseTimeout, 30*time.Second)
	options.MaxPending = orDefault(options.MaxPending, 1000)
	options.DedupWindow = orDefault(options.DedupWindow, 300*time.Second)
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
		return nil, errorf(CodeInvalid, "bad Login or CA: %w", err)
	}
	probe := q.newLink(orDefault(options.ConnectTimeout, 15*time.Second))
	if _, err := probe.connect(ctx, nil); err != nil {
		return nil, err
	}
	probe.ws.CloseNow()
	q.room, q.publishes = make(chan *publish, options.MaxPending), make(chan *publish, options.MaxPending)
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
	// The file has one login for any role, or one for each, which may stand under "logins".
	roles := struct{ Publisher, Subscriber *Login }{&q.options.Publisher, &q.options.Subscriber}
	text, err := os.ReadFile(q.options.Login)
	for _, form := range []any{roles.Publisher, roles.Subscriber, &roles, &struct{ Logins any }{&roles}} {
		if err == nil {
			err = json.Unmarshal(text, form)
		}
	}
	return err
}

// Close waits for handlers, acks and publishes, and logs out. So a handler must not wait for it.
func (q *Queue) Close() error {
	q.closeOnce.Do(func() {
		defer q.endClose()
		deadline := time.AfterFunc(q.options.CloseTimeout, q.endClose)
		q.beginClose()
		q.consuming.Lock() // consumers first: their handlers may still publish
		defer q.consuming.Unlock()
		for i := 0; i < cap(q.room); i++ {
			put(q.closed, q.room, nil) // when all the room is ours, nothing is unconfirmed
		}
		if !deadline.Stop() {
			q.closeErr = errorf(CodeTimeout, "closed before everything was confirmed")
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
