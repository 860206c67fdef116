package holdfast

import (
	"context"
	"sync"
	"time"
)

const (
	// The server closes a control connection at a longer message.
	maxCommandBytes = 16 << 10
	// Without a limit, a burst of calls would exhaust the file descriptors or time out.
	maxControlConnections = 8
	// This exceeds the longest back-off of a login that waits for the quota.
	quotaPause = 5 * time.Second
)

// A controlConnection is the role that sends commands. It runs one at a time, and reconnects only while it has one. All
// commands are idempotent, so they are repeated after a failure.
type controlConnection struct {
	sync.Mutex
	config  *config
	stop    context.CancelCauseFunc
	replies chan *frame
	done    chan struct{}
	err     error // the result of maintain, once done is closed

	conn      *connection // nil unless logged in
	hasCall   bool
	text      []byte
	idleTimer *time.Timer
}

// A controlPool has the control connections that wait for another command.
type controlPool struct {
	mu        sync.Mutex
	idle      []*controlConnection // The most recently used one is last, so that the others reach their idle timeout.
	keepsFrom time.Time            // Before this time, a connection is closed after its command.
	isClosed  bool
}

// runCommand returns the reply to a command. If text is nil, it only verifies the certificate and the access key.
func (c *config) runCommand(ctx context.Context, text []byte) (*frame, error) {
	if len(text) > maxCommandBytes {
		return nil, errorf(CodeTooLarge, "the request has %d bytes, but the limit is %d", len(text), maxCommandBytes)
	}
	if err := c.load(); err != nil {
		return nil, err
	}
	since := time.Now()
	select {
	case c.controlSlots <- struct{}{}:
		defer func() { <-c.controlSlots }()
	case <-ctx.Done():
	}
	// The wait for a slot counts only while no command gets a reply.
	if at := c.controlRepliedAt.Load(); at != nil && at.After(since) {
		since = *at
	}
	ctx, cancel := context.WithDeadline(ctx, since.Add(c.ConnectTimeout))
	defer cancel()
	if ctx.Err() != nil {
		return nil, stopError(ctx, target{}, "no response")
	}
	r := c.controls.resume(text)
	if r == nil {
		r = c.startControl(text)
	}
	select {
	case reply := <-r.replies:
		now := time.Now()
		c.controlRepliedAt.Store(&now)
		if text == nil || !c.controls.keep(r) {
			r.stop(errStopped)
			<-r.done
		}
		return reply, nil
	case <-ctx.Done():
		r.stop(context.Cause(ctx))
		<-r.done
	case <-r.done:
	}
	select {
	case reply := <-r.replies: // The connection has ended just after the reply.
		return reply, nil
	default:
		return nil, r.err
	}
}

// startControl opens a connection and sends the command on it.
func (c *config) startControl(text []byte) *controlConnection {
	ctx, stop := context.WithCancelCause(context.Background())
	r := &controlConnection{config: c, stop: stop, hasCall: true, text: text}
	r.replies, r.done = make(chan *frame, 1), make(chan struct{})
	go func() {
		defer close(r.done)
		r.err = c.maintain(ctx, target{}, r, &dialTurn{})
	}()
	return r
}

// resume sends the command on an idle connection, and returns that connection. It returns nil if there is none.
func (p *controlPool) resume(text []byte) *controlConnection {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 {
		r := p.idle[len(p.idle)-1]
		p.idle = p.idle[:len(p.idle)-1]
		if r.idleTimer.Stop() && r.sendIfOpen(text) {
			return r
		}
	}
	return nil
}

// keep makes the connection idle. It returns false if the caller must close it instead.
func (p *controlPool) keep(r *controlConnection) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed || time.Now().Before(p.keepsFrom) {
		return false
	}
	r.idleTimer = time.AfterFunc(idleHeartbeats*r.config.Heartbeat, func() { r.stop(errStopped) })
	p.idle = append(p.idle, r)
	return true
}

// closeIdle closes the idle connections and waits for their end. It keeps none for quotaPause, or ever again if isFinal
// is set.
func (p *controlPool) closeIdle(isFinal bool) {
	p.mu.Lock()
	idle := p.idle
	p.idle, p.keepsFrom, p.isClosed = nil, time.Now().Add(quotaPause), p.isClosed || isFinal
	p.mu.Unlock()
	for _, r := range idle {
		r.idleTimer.Stop()
		r.stop(errStopped)
		<-r.done
	}
}

func (r *controlConnection) sendIfOpen(text []byte) bool {
	r.Lock()
	defer r.Unlock()
	if r.conn == nil {
		return false
	}
	r.hasCall, r.text = true, text
	r.conn.request(text, r.onReply)
	return true
}

func (r *controlConnection) onReply(reply *frame) {
	if isTransient(reply.Code) {
		r.conn.end(reply.err())
		return
	}
	r.config.firstAttempt.Store(int64(r.conn.attempt))
	r.hasCall = false
	r.replies <- reply
}

func (r *controlConnection) login() fields { return fields{} }

func (r *controlConnection) loggedIn(conn *connection, reply *frame) {
	r.conn = conn
	if r.text == nil {
		r.onReply(reply)
	} else {
		conn.request(r.text, r.onReply)
	}
}

func (r *controlConnection) lost(*Error) {
	r.conn = nil
	if !r.hasCall {
		r.stop(errStopped)
	}
}
