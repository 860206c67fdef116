package holdfast

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math/rand"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const library = "holdfast-go/0.1.0"

// Options configures [Connect] and [NewClient]. A zero field selects the default.
type Options struct {
	// URLs lists the nodes as wss://HOST:PORT. The default is HOLDFAST_URL, which separates them with commas.
	URLs []string
	// AccessKey has the form ID:SECRET. The default is HOLDFAST_ACCESS_KEY.
	AccessKey string
	// CA is the path of a PEM file with the CAs to trust. The default is HOLDFAST_CA, or else the system's CAs.
	CA string
	// Name is the name under which operators see this client. The default is HOSTNAME:PID.
	Name string
	// Logger receives handler failures, outages and lost sessions. The default is [slog.Default].
	Logger *slog.Logger
	// Listener receives every connection event. Several goroutines call it, and it must not block or use the client.
	Listener func(Event)
	// Tracer traces publishes and handlers. The package otelholdfast has one for OpenTelemetry.
	Tracer Tracer
	// ConnectTimeout is the time limit for Connect and for each declaration. The default is 15 seconds.
	ConnectTimeout time.Duration
	// PublishTimeout limits Publish, PublishJSON and PublishMany if their context has no deadline. They fail if no
	// message of their destination is confirmed for this time. The default is 10 seconds. A negative value means no limit.
	PublishTimeout time.Duration
	// OutageTimeout is how long publishers and consumers try to reconnect before they fail. The default is no limit.
	OutageTimeout time.Duration
	// GracePeriod is how long a shutdown waits for running handlers before it cancels them. The default is 20 seconds.
	GracePeriod time.Duration
	// CloseTimeout is how long a shutdown then waits for confirmations. The default is 10 seconds.
	CloseTimeout time.Duration
	// MaxPending is the maximum number of unconfirmed publishes for each destination. The default is 1000.
	MaxPending int
	// Heartbeat is the heartbeat interval. A connection is replaced after three intervals without input, or after one
	// if a request is pending. The default is 2 seconds.
	Heartbeat time.Duration
}

// An EventType identifies an [Event].
type EventType string

// The types of events. Each failed connection attempt also reports Disconnected.
const (
	Connected    EventType = "connected"
	Disconnected EventType = "disconnected"
	SessionLost  EventType = "session-lost"
)

// An Event reports a change of one connection to [Options.Listener].
type Event struct {
	Type  EventType
	Queue string // the queue or topic, which is empty during Connect and declarations
	URL   string
	Err   error
}

// A Tracer creates spans and carries their context in message attributes.
type Tracer interface {
	// StartSend is called before a publish, and may add to attributes. The library calls end with the result.
	// For [Message.PublishOnAck], it calls end at once and without an id.
	StartSend(ctx context.Context, destination string, attributes map[string]string) (end func(id string, err error))
	// StartProcess is called before a handler, and returns the handler's context. The library calls end with the
	// handler's result.
	StartProcess(ctx context.Context, messages []*Message, isBatch bool) (_ context.Context, end func(err error))
}

// A config holds the options with their defaults, and the state that all connections of a client share.
type config struct {
	Options
	tlsSessions *sessionCache

	// load sets these fields, which never change once isLoaded is true.
	loading       sync.Mutex
	isLoaded      atomic.Bool
	urls          []string
	keyID, secret string
	roots         *x509.CertPool

	controls         controlPool
	controlSlots     chan struct{}             // has one element for each running command
	controlRepliedAt atomic.Pointer[time.Time] // the time of the last reply on any control connection
	firstAttempt     atomic.Int64              // selects the address of the last successful command or login
	hasLoggedIn      atomic.Bool
	// Consumers have their own limit, so that no session expires behind a burst of publishers.
	publisherDials, consumerDials *dialLimit

	onConnectionQuota func() // called without any lock after CodeQuotaConnections
}

func newConfig(options Options) *config {
	c := &config{Options: options, tlsSessions: &sessionCache{}, controlSlots: make(chan struct{}, maxControlConnections)}
	c.publisherDials, c.consumerDials = newDialLimit(), newDialLimit()
	c.firstAttempt.Store(rand.Int63n(1 << 16))
	host, _ := os.Hostname() // The process id alone is still a useful name.
	c.Name = orDefault(c.Name, fmt.Sprintf("%s:%d", host, os.Getpid()))
	c.ConnectTimeout = orDefault(c.ConnectTimeout, 15*time.Second)
	c.PublishTimeout = orDefault(c.PublishTimeout, 10*time.Second)
	c.GracePeriod = orDefault(c.GracePeriod, 20*time.Second)
	c.CloseTimeout = orDefault(c.CloseTimeout, 10*time.Second)
	c.MaxPending = orDefault(c.MaxPending, 1000)
	c.Heartbeat = orDefault(c.Heartbeat, 2*time.Second)
	return c
}

// load checks the options and reads the environment, unless it has succeeded before. It precedes every connection.
func (c *config) load() error {
	if c.isLoaded.Load() {
		return nil
	}
	c.loading.Lock()
	defer c.loading.Unlock()
	if c.isLoaded.Load() {
		return nil
	}
	if c.MaxPending < 0 || min(c.ConnectTimeout, c.OutageTimeout, c.GracePeriod, c.CloseTimeout, c.Heartbeat) < 0 {
		return errorf(CodeInvalid, "MaxPending and the durations in Options, except PublishTimeout, must not be negative")
	}
	for _, read := range []func() error{c.readURLs, c.readAccessKey, c.readCA} {
		if err := read(); err != nil {
			return err
		}
	}
	c.isLoaded.Store(true)
	return nil
}

func (c *config) readURLs() error {
	list := orDefault(strings.Join(c.URLs, ","), os.Getenv("HOLDFAST_URL"))
	if list == "" {
		return errorf(CodeInvalid,
			`no address: set Options.URLs or HOLDFAST_URL (for a local cluster: eval "$(deploy/local-cluster env)")`)
	}
	c.urls = nil
	for _, address := range strings.Split(list, ",") {
		origin := strings.TrimSuffix(strings.TrimSpace(address), "/")
		if parsed, err := url.Parse(origin); err != nil || parsed.Host == "" || origin != "wss://"+parsed.Host {
			return errorf(CodeInvalid,
				"%q is not an address of the form wss://HOST:PORT (Client.Queue selects the queue)", address)
		}
		c.urls = append(c.urls, origin)
	}
	return nil
}

const byteOrderMark = "\ufeff"

func (c *config) readAccessKey() error {
	key := strings.TrimPrefix(orDefault(c.AccessKey, os.Getenv("HOLDFAST_ACCESS_KEY")), byteOrderMark)
	c.keyID, c.secret, _ = strings.Cut(strings.Trim(key, " \t\r\n"), ":")
	if c.keyID == "" || c.secret == "" {
		return errorf(CodeInvalid, "set Options.AccessKey or HOLDFAST_ACCESS_KEY to an access key of the form ID:SECRET")
	}
	return nil
}

func (c *config) readCA() error {
	c.roots = nil
	path := orDefault(c.CA, os.Getenv("HOLDFAST_CA"))
	if path == "" {
		return nil
	}
	pem, err := os.ReadFile(path)
	if err != nil {
		return errorf(CodeInvalid, "cannot read the CA certificate: %w", err)
	}
	if c.roots = x509.NewCertPool(); !c.roots.AppendCertsFromPEM(bytes.TrimPrefix(pem, []byte(byteOrderMark))) {
		return errorf(CodeInvalid, "%s contains no certificate in PEM format: convert DER or PKCS#12, and save the file as UTF-8", path)
	}
	return nil
}

// log looks up the default logger on each use, so that a later slog.SetDefault takes effect.
func (c *config) log() *slog.Logger { return orDefault(c.Logger, slog.Default()) }

func (c *config) emit(event Event) {
	if c.Listener != nil {
		c.Listener(event)
	}
}

func orDefault[T comparable](value, fallback T) T {
	var zero T
	if value == zero {
		return fallback
	}
	return value
}
