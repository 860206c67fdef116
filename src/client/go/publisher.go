package holdfast

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// maxInFlight is the number of publishes per producer for which the server can recognize a retry.
const maxInFlight = 4096

const mayBeStored = "the message may or may not be stored"

// A publish is a message that waits to be sent or confirmed.
type publish struct {
	entry     []byte // from encodeEntry
	isDurable bool
	report    func(Result)

	seq          uint64
	wasSent      bool
	element      *list.Element // the position in publisher.pending, which is nil once the publish has a result
	stopWatching func() bool   // stops watching the caller's context, and is nil if that context cannot end
}

// A publisher is the role that publishes to one queue or topic. It keeps every message until its reply arrives, and
// resends the unconfirmed messages in order after each login. The producer id and the sequence numbers let the server
// recognize a message that it has already stored.
//
// The connection's writing goroutine sends all messages that are pending when it runs. Batches therefore grow with the
// load, and a single message waits for nothing.
type publisher struct {
	client *Client
	target target
	slots  chan struct{} // a semaphore with one element for each pending publish
	turn   dialTurn
	ctx    context.Context
	stop   context.CancelCauseFunc // ends ctx, and thereby the connection

	// The client's lock protects these two fields.
	users     int // the publishes that have no result yet, including those that wait for a slot
	idleTimer *time.Timer

	sync.Mutex
	pending     list.List
	nextUnsent  *list.Element // The earlier elements of pending have been sent on the current connection.
	conn        *connection   // set while the publisher is logged in
	inFlight    atomic.Int32  // the number of messages since the last login that have no reply
	isRunning   bool          // true from the first publish until a permanent error
	producerID  string
	lastSeq     uint64
	repliedSeq  uint64 // No publish up to this sequence number is sent again.
	repliedAt   time.Time
	lastFailure atomic.Pointer[Error] // the end of the last connection, or nil since the login
}

func newPublisher(client *Client, to target) *publisher {
	p := &publisher{client: client, target: to, slots: make(chan struct{}, client.config.MaxPending)}
	p.turn.limit = client.config.publisherDials
	p.ctx, p.stop = context.WithCancelCause(client.closed)
	p.idleTimer = time.AfterFunc(idleHeartbeats*client.config.Heartbeat, p.onIdleTimeout)
	return p
}

func (p *publisher) onIdleTimeout() {
	p.Lock()
	defer p.Unlock()
	client := p.client
	client.mu.Lock()
	defer client.mu.Unlock()
	if client.closeIfIdle(p); client.publishers[p.target] != p || client.refusesPublishes {
		return
	}
	p.idleTimer.Reset(idleHeartbeats * client.config.Heartbeat)
	if p.inFlight.Load() > 0 {
		p.start() // The login fences the old connection.
	}
}

// add waits for a free slot, and then queues the message. The message's report function is called exactly once.
func (p *publisher) add(ctx context.Context, message *publish) {
	cancelled := func() Result { return Result{Err: p.cancellation(ctx, message)} }
	if ctx.Err() != nil {
		message.report(cancelled())
		return
	}
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		message.report(cancelled())
		return
	case <-p.client.closed.Done():
		message.report(Result{Err: ErrClosed})
		return
	}
	p.Lock()
	defer p.Unlock()
	p.lastSeq++
	if message.seq = p.lastSeq; message.isDurable {
		setSequence(message.entry, message.seq)
	}
	message.element = p.pending.PushBack(message)
	p.nextUnsent = orDefault(p.nextUnsent, message.element)
	if ctx.Done() != nil {
		message.stopWatching = context.AfterFunc(ctx, func() {
			p.Lock()
			defer p.Unlock()
			p.finish(message, cancelled())
		})
	}
	p.start()
	p.sendSoon()
}

// cancellation returns the error for a message whose context has ended. It requires the lock if the message is pending.
func (p *publisher) cancellation(ctx context.Context, message *publish) error {
	outcome, detail := "the message was not sent", ""
	if message.wasSent {
		outcome = mayBeStored
	}
	if failure := p.lastFailure.Load(); failure != nil {
		detail = ": " + failure.Reason
	}
	return errorf(CodeTimeout, "the publish to the %s has ended, and %s: %w%s", p.target, outcome, context.Cause(ctx), detail)
}

func (p *publisher) start() {
	if !p.isRunning {
		p.isRunning = true
		p.client.connections.Add(1)
		go p.run()
	}
}

func (p *publisher) run() {
	defer p.client.connections.Done()
	err := p.client.config.maintain(p.ctx, p.target, p, &p.turn)
	p.Lock()
	defer p.Unlock()
	p.isRunning = false // The next publish reconnects.
	if !errors.Is(err, ErrTimeout) {
		p.inFlight.Store(0)
	}
	for _, message := range p.messages() {
		if failure, ok := err.(*Error); ok && message.wasSent {
			p.finish(message, Result{Err: &Error{failure.Code, failure.Reason + "; " + mayBeStored, failure.cause}})
		} else {
			p.finish(message, Result{Err: err})
		}
	}
}

func (p *publisher) login() fields {
	return fields{"role": "publisher", "producerid": p.producerID, "confirmstarted": true}
}

func (p *publisher) loggedIn(conn *connection, reply *frame) {
	if reply.ProducerID != p.producerID {
		// With a new producer id, the server cannot recognize the retry of a message that was sent with the old id.
		for _, message := range p.messages() {
			if message.wasSent && message.isDurable {
				p.finish(message, Result{Err: ErrUncertain})
			}
		}
	}
	p.producerID, p.conn, conn.beforeWrite = reply.ProducerID, conn, p.send
	p.inFlight.Store(0)
	p.lastFailure.Store(nil)
	p.sendSoon()
	go func() { // In a burst, no publisher is idle yet when the next one is created.
		p.client.mu.Lock()
		defer p.client.mu.Unlock()
		p.client.closeIdlePublishers(maxIdlePublishers)
	}()
}

func (p *publisher) lost(err *Error) {
	p.lastFailure.Store(err)
	p.conn, p.nextUnsent = nil, p.pending.Front()
}

func (p *publisher) canSend() bool {
	return p.conn != nil && p.nextUnsent != nil && p.inFlight.Load() < maxInFlight
}

func (p *publisher) sendSoon() {
	if p.canSend() {
		p.conn.wakeWriter()
	}
}

func (p *publisher) send() {
	for p.canSend() {
		messages, size := p.takeBatch()
		batch := encodePublishes(messages, size, p.repliedSeq)
		p.conn.requestBatch(batch, len(messages), func(i int, o outcome) { p.onOutcome(messages[i], o) })
	}
}

// takeBatch marks the messages of the next batch as sent, and returns them with the total size of their entries.
func (p *publisher) takeBatch() (messages []*publish, size int) {
	for p.canSend() && len(messages) < maxBatchEntries && size < maxBatchBytes {
		message := p.nextUnsent.Value.(*publish)
		if len(messages) > 0 && len(message.entry) > maxBatchBytes {
			break // This message needs a batch of its own.
		}
		message.wasSent, p.nextUnsent = true, p.nextUnsent.Next()
		messages, size = append(messages, message), size+len(message.entry)
		p.inFlight.Add(1)
	}
	return messages, size
}

func (p *publisher) onOutcome(message *publish, o outcome) {
	p.repliedSeq, p.repliedAt = message.seq, time.Now()
	p.inFlight.Add(-1)
	switch {
	case o.err == nil:
		p.finish(message, Result{ID: o.id, IsDuplicate: o.isDuplicate, Job: o.job, Started: o.started})
	case o.err.Code == codeOutcomeForgotten:
		p.finish(message, Result{Err: ErrUncertain})
	default:
		p.finish(message, Result{Err: o.err})
	}
	p.sendSoon()
}

// finish reports the result and frees the slot, unless the message already has a result.
func (p *publisher) finish(message *publish, result Result) {
	if message.element == nil {
		return
	}
	if p.nextUnsent == message.element {
		p.nextUnsent = p.nextUnsent.Next()
	}
	p.pending.Remove(message.element)
	message.element = nil
	if message.stopWatching != nil {
		message.stopWatching()
	}
	<-p.slots
	message.report(result)
}

// messages returns a copy of the pending list, so that the caller can finish messages while it iterates.
func (p *publisher) messages() (all []*publish) {
	for element := p.pending.Front(); element != nil; element = element.Next() {
		all = append(all, element.Value.(*publish))
	}
	return all
}
