package holdfast

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
)

const (
	maxIdleIntervals = 3
	// This limit fits the largest message even if JSON escaping makes its body six times as long.
	maxFrameBytes = 16 << 20
)

// fields is the JSON object of a request.
type fields map[string]any

// A frame is a message from the server. It is a reply if it has a Status, a delivery if it has a Body, and otherwise a
// revocation.
type frame struct {
	Status, Reason        string
	Code                  int
	SessionID, ProducerID string
	Settings              struct {
		ConsumerTimeoutSecs int64 `json:"consumer-timeout-secs"`
		MaxCapacity         int   `json:"max-subscriber-capacity"`
	}
	Result   struct{ Differences map[string]json.RawMessage }
	TimedOut bool

	ID, PublisherKey, Kind, Topic string
	Body                          *string
	Type, Deliveries              int
	Attributes                    map[string]string
	RecDat                        int64
	SequenceNumber                uint64 `json:"sequence_number"`
	AcceptedAt                    int64  `json:"accepted_at"`
	Replayed                      bool
	DeadDeliveries                int    `json:"dead_deliveries"`
	DeadReason                    string `json:"dead_reason"`
	DeadAt                        int64  `json:"dead_at"`
}

// err returns the error of a failure reply.
func (f *frame) err() *Error { return &Error{Code: f.Code, Reason: f.Reason} }

// A connection is one WebSocket. One goroutine reads it and runs the callbacks, one writes, and one checks the
// heartbeat. The connection shares the lock of its user, such as a publisher. That lock protects the connection's
// fields, and is held during the callbacks.
type connection struct {
	url           string
	ws            *websocket.Conn
	lock          sync.Locker
	ctx           context.Context // ends with the connection, and its cause is the reason
	cancel        context.CancelCauseFunc
	idleIntervals atomic.Int32
	hasOutput     chan struct{}

	output    [][]byte
	onReplies []func(*frame) // in request order, which is also the order of the replies
	onPush    func(*frame)
	replies   int
}

// dial opens a connection. One host name may resolve to several nodes, and rotation selects the address to try first.
func (c *config) dial(ctx context.Context, url string, rotation int, lock sync.Locker) (*connection, *Error) {
	dialCtx, cancel := context.WithTimeout(ctx, maxIdleIntervals*c.Heartbeat)
	defer cancel()
	dialTLS := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		host, port, _ := net.SplitHostPort(address) // net/http always supplies a port.
		dialer := tls.Dialer{Config: &tls.Config{RootCAs: c.roots, ServerName: host}}
		found, err := net.DefaultResolver.LookupHost(dialCtx, host)
		sort.Strings(found)
		for i := 0; i < len(found) && conn == nil && !isBadCertificate(err); i++ {
			conn, err = dialer.DialContext(dialCtx, network, net.JoinHostPort(found[(rotation+i)%len(found)], port))
		}
		return conn, err
	}
	client := &http.Client{Transport: &http.Transport{DialTLSContext: dialTLS}}
	defer client.CloseIdleConnections()
	ws, response, err := websocket.Dial(dialCtx, url, &websocket.DialOptions{HTTPClient: client})
	switch {
	case response != nil && response.StatusCode == http.StatusBadRequest:
		return nil, errorf(CodeNoSuchQueue, "%s: HTTP status 400", url)
	case isBadCertificate(err):
		return nil, errorf(CodeCertificate, "%w (check the CA option)", err)
	case err != nil:
		return nil, errorf(CodeConnection, "%w", err)
	}
	ws.SetReadLimit(maxFrameBytes)
	conn := &connection{url: url, ws: ws, lock: lock, hasOutput: make(chan struct{}, 1), onPush: func(*frame) {}}
	conn.ctx, conn.cancel = context.WithCancelCause(ctx)
	context.AfterFunc(conn.ctx, func() { _ = ws.CloseNow() })
	go conn.write()
	go conn.every(c.Heartbeat, conn.checkHeartbeat)
	return conn, nil
}

func isBadCertificate(err error) bool {
	var verification *tls.CertificateVerificationError
	return errors.As(err, &verification)
}

// request queues a request and never blocks. onReply is not called if the connection ends before the reply arrives.
// The caller holds the lock.
func (c *connection) request(text []byte, onReply func(*frame)) {
	c.output = append(c.output, text)
	c.onReplies = append(c.onReplies, onReply)
	select {
	case c.hasOutput <- struct{}{}:
	default:
	}
}

// end closes the connection at once. The first error becomes the result of read.
func (c *connection) end(err *Error) { c.cancel(err) }

// read dispatches frames until the connection ends, and returns the reason.
func (c *connection) read() *Error {
	for c.ctx.Err() == nil {
		var f frame
		_, text, err := c.ws.Read(context.Background())
		if err == nil {
			err = json.Unmarshal(text, &f)
		}
		c.idleIntervals.Store(0)
		switch {
		case websocket.CloseStatus(err) == websocket.StatusMessageTooBig:
			c.end(errorf(CodeTooLarge, "the message is too large"))
		case err != nil:
			c.end(errorf(CodeConnection, "%s: the connection was closed: %w", c.url, err))
		default:
			c.dispatch(&f)
		}
	}
	if err, ok := context.Cause(c.ctx).(*Error); ok {
		return err
	}
	return errorf(CodeConnection, "%s: %w", c.url, context.Cause(c.ctx))
}

func (c *connection) dispatch(f *frame) {
	c.lock.Lock()
	defer c.lock.Unlock()
	switch {
	case f.Status == "":
		c.onPush(f)
	case len(c.onReplies) == 0:
		c.end(errorf(CodeConnection, "%s: the server sent a reply without a request", c.url))
	default:
		onReply := c.onReplies[0]
		c.onReplies[0], c.onReplies = nil, c.onReplies[1:]
		c.replies++
		onReply(f)
	}
}

func (c *connection) write() {
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.hasOutput:
		}
		c.lock.Lock()
		output := c.output
		c.output = nil
		c.lock.Unlock()
		for _, text := range output {
			if c.ws.Write(context.Background(), websocket.MessageText, text) != nil {
				return // The reader detects the failure and its reason.
			}
		}
	}
}

// every calls action at the interval until the connection ends.
func (c *connection) every(interval time.Duration, action func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-ticker.C:
			action()
		}
	}
}

// checkHeartbeat counts intervals instead of elapsed time, which avoids a false timeout after the process was paused.
func (c *connection) checkHeartbeat() {
	if intervals := c.idleIntervals.Add(1); intervals > maxIdleIntervals {
		c.end(errorf(CodeConnection, "%s: heartbeat timeout", c.url))
	} else if intervals > 1 {
		go c.ping()
	}
}

// ping blocks until the pong arrives or the connection ends.
func (c *connection) ping() {
	if c.ws.Ping(c.ctx) == nil {
		c.idleIntervals.Store(0)
	}
}

// marshal is like json.Marshal without HTML escaping, which could make a message up to six times as long.
func marshal(value any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), err
}

// encode marshals a request that consists of strings and integers, which cannot fail.
func encode(request any) []byte {
	text, _ := marshal(request)
	return text
}
