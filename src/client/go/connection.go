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
	maxIdleIntervals  = 3
	ticksPerHeartbeat = 5
	pingAtWaitingTick = 3
	// This limit fits a body of 16 MiB in base64, and 1 MiB of attributes that JSON escaping expands.
	maxFrameBytes = 32 << 20
)

// fields is the JSON object of a request.
type fields map[string]any

// A frame is a JSON message from the server, or the decoded form of a batch. It is a reply if it has a Status, and
// otherwise a delivery or a revocation.
type frame struct {
	Status, Reason        string
	Code                  int
	SessionID, ProducerID string
	Settings              struct {
		ConsumerTimeoutSecs int64 `json:"consumer-timeout-secs"`
	}
	Result          json.RawMessage
	Batch, TimedOut bool
	Held, Withdrawn bool
	Resent          *int      // nil unless a login has resumed a session of which the leader has revoked a message
	outcomes        []outcome // set in the reply to a batch, unless the batch failed as a whole

	isDelivery, isBinary bool
	key                  string
	body                 []byte
	receivedMs           int64
	ID, Kind, Topic      string
	Deliveries           int
	Attributes           map[string]string
	SequenceNumber       uint64 `json:"sequence_number"`
	AcceptedAt           int64  `json:"accepted_at"`
	Replayed             bool
	DeadDeliveries       int    `json:"dead_deliveries"`
	DeadReason           string `json:"dead_reason"`
	DeadAt               int64  `json:"dead_at"`
}

// err returns the error of a reply, or nil if the request has succeeded.
func (f *frame) err() *Error {
	if f.Code == 0 {
		return nil
	}
	return &Error{Code: f.Code, Reason: f.Reason}
}

// An outputMessage is a WebSocket message that waits for the writing goroutine.
type outputMessage struct {
	kind    websocket.MessageType
	payload []byte
}

// A corkedConn combines the writes between cork and uncork. The WebSocket library writes at most 4 KiB at a time, and
// each of those writes would otherwise cost a TLS record and a system call.
type corkedConn struct {
	net.Conn
	mu       sync.Mutex
	isCorked bool
	buffer   []byte
	hasRead  atomic.Bool // set by all input, including pongs and parts of a message
}

func (c *corkedConn) Read(data []byte) (int, error) {
	defer c.hasRead.Store(true)
	return c.Conn.Read(data)
}

func (c *corkedConn) Write(data []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buffer = append(c.buffer, data...)
	if c.isCorked && len(c.buffer) < maxBatchBytes {
		return len(data), nil
	}
	return len(data), c.flush()
}

func (c *corkedConn) cork() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isCorked = true
}

func (c *corkedConn) uncork() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isCorked = false
	return c.flush()
}

func (c *corkedConn) flush() (err error) {
	if len(c.buffer) > 0 {
		_, err = c.Conn.Write(c.buffer)
	}
	c.buffer = c.buffer[:0]
	return err
}

// A connection is one WebSocket. One goroutine reads it and runs the callbacks, one writes, and one checks the
// heartbeat. The connection shares the lock of its user, such as a publisher. That lock protects the connection's
// fields, and is held during the callbacks.
type connection struct {
	url       string
	attempt   int // the reconnector's attempt that has opened the connection
	ws        *websocket.Conn
	socket    *corkedConn
	lock      sync.Locker
	ctx       context.Context // ends with the connection, and its cause is the reason
	cancel    context.CancelCauseFunc
	isWriting atomic.Bool
	hasOutput chan struct{}

	output      []outputMessage
	onReplies   []func(*frame) // in request order, which is also the order of the replies
	onPush      func(*frame)
	beforeWrite func() // lets the user of the connection add the requests that have accumulated since the last write
	replies     int

	silentTicks  int  // the ticks since the last input
	waitingTicks int  // those of them at which a request was pending
	isPatient    bool // if set, a request does not shorten the timeout
	wasLeftEarly atomic.Bool
}

// dial opens a connection. One host name may resolve to several nodes, and rotation selects the address to try first.
func (r *reconnector) dial(ctx context.Context, url string, rotation int) (*connection, *Error) {
	// A silent address is left early. The next attempt gets more time, in case the network is just slow.
	deadline := time.Now().Add(r.Heartbeat)
	if r.hasDialTimedOut || r.isPatient {
		deadline = time.Now().Add(maxIdleIntervals * r.Heartbeat)
	}
	dialCtx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var socket *corkedConn
	dialTLS := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		host, port, _ := net.SplitHostPort(address) // net/http always supplies a port.
		dialer := tls.Dialer{Config: &tls.Config{RootCAs: r.roots, ServerName: host, ClientSessionCache: r.tlsSessions}}
		found, err := net.DefaultResolver.LookupHost(dialCtx, host)
		sort.Strings(found)
		for i := 0; i < len(found) && conn == nil && !isBadCertificate(err); i++ {
			conn, err = dialer.DialContext(dialCtx, network, net.JoinHostPort(found[(rotation+i)%len(found)], port))
		}
		if err != nil {
			return nil, err
		}
		socket = &corkedConn{Conn: conn}
		return socket, nil
	}
	client := &http.Client{Transport: &http.Transport{DialTLSContext: dialTLS}}
	defer client.CloseIdleConnections()
	ws, response, err := websocket.Dial(dialCtx, url, &websocket.DialOptions{HTTPClient: client})
	r.hasDialTimedOut = err != nil && !time.Now().Before(deadline)
	switch {
	case response != nil && response.StatusCode == http.StatusBadRequest:
		return nil, errorf(CodeNoSuchQueue, "%s: HTTP status 400", url)
	case isBadCertificate(err):
		return nil, errorf(CodeCertificate, "%w (check the CA option)", err)
	case err != nil:
		return nil, errorf(CodeConnection, "%w", err)
	}
	ws.SetReadLimit(maxFrameBytes)
	conn := &connection{url: url, ws: ws, socket: socket, lock: r.role, hasOutput: make(chan struct{}, 1)}
	conn.attempt, conn.isPatient = r.attempt, r.isPatient
	conn.onPush, conn.beforeWrite = func(*frame) {}, func() {}
	conn.ctx, conn.cancel = context.WithCancelCause(ctx)
	context.AfterFunc(conn.ctx, func() { _ = ws.CloseNow() })
	go conn.write()
	go conn.every(max(r.Heartbeat/ticksPerHeartbeat, 1), conn.checkHeartbeat)
	return conn, nil
}

func isBadCertificate(err error) bool {
	var verification *tls.CertificateVerificationError
	return errors.As(err, &verification)
}

// request queues a request and never blocks. onReply is not called if the connection ends before the reply arrives.
// The caller holds the lock.
func (c *connection) request(text []byte, onReply func(*frame)) {
	c.output = append(c.output, outputMessage{websocket.MessageText, text})
	c.onReplies = append(c.onReplies, onReply)
	c.wakeWriter()
}

// requestBatch is like request for a batch with count entries. It calls onOutcome with the index of each entry.
func (c *connection) requestBatch(batch []byte, count int, onOutcome func(int, outcome)) {
	c.output = append(c.output, outputMessage{websocket.MessageBinary, batch})
	c.onReplies = append(c.onReplies, func(reply *frame) {
		if reply.Code == 0 && len(reply.outcomes) != count {
			c.end(errorf(CodeConnection, "%s: the server's reply does not match the batch", c.url))
			return
		}
		for i := 0; i < count; i++ {
			if reply.Code != 0 {
				onOutcome(i, outcome{err: reply.err()})
			} else {
				onOutcome(i, reply.outcomes[i])
			}
		}
	})
	c.wakeWriter()
}

func (c *connection) wakeWriter() {
	select {
	case c.hasOutput <- struct{}{}:
	default:
	}
}

// end closes the connection at once. The first error becomes the result of read.
func (c *connection) end(err *Error) { c.cancel(err) }

// read dispatches frames until the connection ends, and returns the reason.
func (c *connection) read() *Error {
	var buffer bytes.Buffer
	for c.ctx.Err() == nil {
		frames, err := c.readMessage(&buffer)
		switch {
		case websocket.CloseStatus(err) == websocket.StatusMessageTooBig:
			c.end(errorf(CodeTooLarge, "the message is too large"))
		case err != nil:
			c.end(errorf(CodeConnection, "%s: the connection was closed: %w", c.url, err))
		default:
			c.dispatch(frames)
		}
	}
	if err, ok := context.Cause(c.ctx).(*Error); ok {
		return err
	}
	return errorf(CodeConnection, "%s: %w", c.url, context.Cause(c.ctx))
}

// readMessage reads the next WebSocket message into buffer, and decodes it. The frames do not refer to buffer.
func (c *connection) readMessage(buffer *bytes.Buffer) ([]*frame, error) {
	kind, reader, err := c.ws.Reader(context.Background())
	if err != nil {
		return nil, err
	}
	buffer.Reset()
	if _, err := buffer.ReadFrom(reader); err != nil {
		return nil, err
	}
	if kind == websocket.MessageBinary {
		return decodeBatch(buffer.Bytes())
	}
	f := &frame{}
	return []*frame{f}, json.Unmarshal(buffer.Bytes(), f)
}

func (c *connection) dispatch(frames []*frame) {
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, f := range frames {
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
}

func (c *connection) write() {
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.hasOutput:
		}
		c.lock.Lock()
		c.beforeWrite()
		output := c.output
		c.output = nil
		c.lock.Unlock()
		// After a failed write, the reader detects the failure and its reason.
		c.isWriting.Store(true)
		c.socket.cork()
		for _, message := range output {
			if c.ws.Write(context.Background(), message.kind, message.payload) != nil {
				return
			}
		}
		if c.socket.uncork() != nil {
			return
		}
		c.isWriting.Store(false)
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

// checkHeartbeat counts ticks instead of elapsed time, which avoids a false timeout after the process was paused.
func (c *connection) checkHeartbeat() {
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.socket.hasRead.Swap(false) {
		c.silentTicks, c.waitingTicks = 0, 0
	}
	c.silentTicks++
	if len(c.onReplies) > 0 && !c.isPatient {
		c.waitingTicks++
	}
	if c.silentTicks > maxIdleIntervals*ticksPerHeartbeat || c.waitingTicks > ticksPerHeartbeat {
		c.wasLeftEarly.Store(c.waitingTicks > ticksPerHeartbeat)
		c.end(errorf(CodeConnection, "%s: heartbeat timeout", c.url))
		_ = c.socket.SetReadDeadline(time.Now()) // Closing can block while the send buffer is full.
	} else if c.waitingTicks == pingAtWaitingTick || c.silentTicks%ticksPerHeartbeat == 0 {
		go c.ping()
	}
}

// ping blocks until the pong arrives or the connection ends. It does nothing during a write, because the WebSocket
// library closes the connection if it cannot send a ping within five seconds. The server then sends pongs by itself.
func (c *connection) ping() {
	if !c.isWriting.Load() {
		_ = c.ws.Ping(c.ctx)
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
