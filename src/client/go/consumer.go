package holdfast

import (
	"context"
	"encoding/base64"
	"errors"
	"math"
	"strings"
	"time"
	"unicode"
)

const (
	cannotResume, notInFlight, cannotBeDeadLetter = 109, 301, 305 // server error codes

	resumeTimeout     = 5 * time.Second
	maxRetryDelaySecs = 300
	reasonBytes       = 256
)

// Message is a delivered message. SequenceNumber and the fields after it apply to messages published to a topic.
type Message struct {
	ID             string
	Body           []byte
	Binary         bool
	Key            string `json:"publisherkey"`
	Attributes     map[string]string
	Traceparent    string
	Deliveries     int
	ReceivedAtSecs int64  `json:"recdat"`
	SequenceNumber uint64 `json:"sequence_number"`
	Kind, Topic    string
	AcceptedAtMs   int64 `json:"accepted_at"`
	Replayed       bool
	DeadDeliveries int    `json:"dead_deliveries"`
	DeadReason     string `json:"dead_reason"`
	DeadAtMs       int64  `json:"dead_at"`
}

// Handler processes a message. Returning nil acknowledges the message, and returning an error retries it later. The
// handler's context is cancelled when Consume returns.
type Handler func(context.Context, Message) error

// ConsumeOptions configures Consume. Both fields default to 1.
type ConsumeOptions struct{ Capacity, RetryDelaySecs int }

type rejection struct{ error }

// Reject returns an error that a handler can return to dead-letter its message.
func Reject(reason string) error { return rejection{errors.New(reason)} }

// A delivery is a message that is in flight until the server confirms its settlement, which is an ack or a nack.
type delivery struct {
	*frame
	settlement map[string]any
	redelivery *frame // a delivery of the same message that arrived after the settlement was sent
}

// isRetry reports whether f is the new attempt after a requested retry, as opposed to a replay after a resume. Both d
// and f may be nil.
func (d *delivery) isRetry(f *frame) bool {
	return d != nil && f != nil && d.settlement["retry"] != nil && f.Deliveries > d.Deliveries
}

type consumer struct {
	*reconnector
	retryDelay  float64
	handler     Handler
	stop, abort context.Context
	inFlight    map[string]*delivery
	slots       chan struct{} // one element per running handler, including the handlers of a lost session
	handled     chan *delivery
	unconfirmed []*delivery          // in the order in which their settlements were sent
	toResend    map[string]*delivery // settlements from a lost connection, resent after the replay
	hasReceived bool
}

// Consume calls the handler for each message, with up to Capacity calls running concurrently. After Close is called or
// ctx ends, it finishes the in-flight messages, logs out and returns nil.
func (q *Queue) Consume(ctx context.Context, options ConsumeOptions, handler Handler) error {
	if q.closing.Err() != nil || !q.consuming.TryRLock() {
		return errorf(CodeClosed, "the queue is closed")
	}
	defer q.consuming.RUnlock()
	stop, stopNow := context.WithCancel(q.closing)
	abort, abortNow := context.WithCancel(q.closed)
	defer abortNow()
	go func() {
		receive(abort, ctx.Done())
		stopNow()
		receive(abort, time.After(q.options.CloseTimeout))
		abortNow()
	}()
	c := consumer{
		reconnector: q.newReconnector(q.options.OutageTimeout), handler: handler, stop: stop, abort: abort, toResend: map[string]*delivery{},
		retryDelay: float64(orDefault(options.RetryDelaySecs, 1)), inFlight: map[string]*delivery{},
		slots: make(chan struct{}, orDefault(options.Capacity, 1)), handled: make(chan *delivery),
	}
	return c.run()
}

func (c *consumer) run() error {
	login := c.queue.options.Subscriber.request("subscriber")
	login["capacity"], login["replay"] = cap(c.slots), true
	var refusedAt time.Time
	for c.stop.Err() == nil || len(c.inFlight) > 0 {
		ctx := c.abort // after a stop, reconnect only to settle in-flight messages
		if len(c.inFlight) == 0 {
			ctx = c.stop
		} else if c.stop.Err() != nil {
			login["capacity"] = 1
		}
		switch reply, err := c.connect(ctx, login); {
		case err == nil:
			c.hasReceived, login["sessionid"], refusedAt = login["sessionid"] != nil, reply.SessionID, time.Time{}
			if err := c.serve(login["capacity"]); err != nil {
				return err
			}
		case c.abort.Err() != nil:
			return errorf(CodeTimeout, "stopped with unacknowledged messages, which may be redelivered")
		case ctx.Err() != nil: // stopped with no messages in flight
		case err.Code != cannotResume:
			return err
		// The server may not have noticed yet that the old connection is closed, so retry for a while. The server does
		// not save a session that never received a message, so such a session is abandoned immediately.
		case c.hasReceived && refusedAt.IsZero():
			refusedAt = time.Now()
		case time.Since(refusedAt) > resumeTimeout:
			delete(login, "sessionid")
			c.queue.options.Listener(Event{"session-lost", c.url, err})
		}
	}
	return nil
}

// serve processes frames until the connection ends. It returns an error if reconnecting would not help.
func (c *consumer) serve(capacity any) error {
	defer c.end()
	for _, d := range c.unconfirmed {
		c.toResend[d.ID] = d
	}
	if c.unconfirmed = nil; len(c.toResend) > 0 {
		c.send(c.abort, toJSON(map[string]any{"capacity": capacity})) // its reply marks the end of the replay
	}
	for stop, isLoggedOut := c.stop.Done(), false; c.abort.Err() == nil; {
		if stop == nil && !isLoggedOut && len(c.inFlight) == len(c.unconfirmed) {
			c.send(c.abort, []byte(`{"logout":true}`))
			isLoggedOut = true
		}
		select {
		case <-stop:
			// The protocol has no capacity 0. With capacity 1, no new message arrives until the last ack, and the
			// logout follows that ack immediately.
			c.send(c.abort, []byte(`{"capacity":1}`))
			stop = nil
		case d := <-c.handled:
			c.sendSettlement(d)
		case f := <-c.frames:
			if f == nil || isBusy(f.Code) {
				return nil
			} else if f.Code != 0 && f.Code != notInFlight && f.Code != cannotBeDeadLetter {
				return errorf(f.Code, "%s", f.Reason)
			} else if f.Status != "" && (f.ID != "" || f.Code != 0) && len(c.unconfirmed) > 0 {
				f = c.confirm(f.Code) // the replies to capacity and logout have no id
			} else if f.Status != "" {
				for id, d := range c.toResend {
					delete(c.toResend, id)
					c.sendSettlement(d)
				}
			}
			if f != nil && f.Type != 0 && !isLoggedOut {
				c.deliver(f)
			}
		case <-c.abort.Done():
		}
	}
	return nil
}

func (c *consumer) deliver(f *frame) {
	c.hasReceived, f.Deliveries = true, orDefault(f.Deliveries, 1)
	if known := c.inFlight[f.ID]; known != nil && !c.toResend[f.ID].isRetry(f) {
		known.redelivery = f
		return
	}
	delete(c.toResend, f.ID)
	c.inFlight[f.ID] = &delivery{frame: f, settlement: map[string]any{"id": f.ID, "ack": 1}}
	go c.handle(c.inFlight[f.ID])
}

func (c *consumer) handle(d *delivery) {
	if !put(c.abort, c.slots, struct{}{}) {
		return
	}
	message := d.Message
	message.Body, message.Traceparent = []byte(d.Body), d.Attributes["traceparent"]
	if message.Binary = d.Type == 2; message.Binary {
		message.Body, _ = base64.StdEncoding.DecodeString(d.Body) // the server has validated the encoding
	}
	if err := c.handler(c.abort, message); err != nil {
		line := strings.Join(strings.FieldsFunc(err.Error(), unicode.IsControl), " ")
		if len(line) > reasonBytes {
			line = line[:reasonBytes]
		}
		d.settlement["ack"], d.settlement["reason"] = 0, strings.ToValidUTF8(line, "")
		if !errors.As(err, &rejection{}) {
			d.settlement["retry"] = math.Max(c.retryDelay, math.Min(math.Ldexp(c.retryDelay, d.Deliveries-1), maxRetryDelaySecs))
		}
		c.queue.options.Listener(Event{"handler-failed", "", err})
	}
	<-c.slots
	put(c.abort, c.handled, d)
}

func (c *consumer) sendSettlement(d *delivery) {
	d.redelivery, c.unconfirmed = nil, append(c.unconfirmed, d)
	c.send(c.abort, toJSON(d.settlement))
}

// confirm handles the reply to the oldest settlement. A delivery that arrived while the settlement was pending is only
// a replay, unless the server rejected the settlement or the delivery is the requested retry. In those two cases
// confirm returns the delivery.
func (c *consumer) confirm(code int) *frame {
	d := c.unconfirmed[0]
	c.unconfirmed, c.hasReply = c.unconfirmed[1:], true
	if code == cannotBeDeadLetter {
		d.settlement = map[string]any{"id": d.ID, "ack": 1}
		c.sendSettlement(d)
		return nil
	}
	delete(c.inFlight, d.ID)
	if code == notInFlight || d.isRetry(d.redelivery) {
		return d.redelivery
	}
	return nil
}
