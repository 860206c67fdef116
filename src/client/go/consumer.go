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
	cannotResume, notHeld, cannotBeDeadLetter = 109, 301, 305 // the server's codes

	resumePatience   = 5 * time.Second
	longestRetrySecs = 300
	reasonBytes      = 256
)

// Message is what a handler gets. The fields from SequenceNumber on are those of a topic's messages.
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

// Handler acknowledges by returning nil. An error gives the message back for later.
// Its context ends when Consume has returned.
type Handler func(context.Context, Message) error

// ConsumeOptions are those of Consume. Both are 1 if left out.
type ConsumeOptions struct{ Capacity, RetryDelaySecs int }

type rejection struct{ error }

// Reject makes the error with which a handler turns its message into a dead letter.
func Reject(reason string) error { return rejection{errors.New(reason)} }

// A delivery is in hand until the server confirms our answer.
type delivery struct {
	*frame
	answer map[string]any
	again  *frame // the same message, if it has come since the answer was sent
}

// cameBack says that f is the next delivery after our give-back, and no replay. Either may be nil.
func (d *delivery) cameBack(f *frame) bool {
	return d != nil && f != nil && d.answer["retry"] != nil && f.Deliveries > d.Deliveries
}

type consumer struct {
	*link
	retryDelay  float64
	handler     Handler
	stop, abort context.Context
	inHand      map[string]*delivery
	slots       chan struct{} // one for each running handler: those of a lost session count too
	handled     chan *delivery
	unconfirmed []*delivery          // in the order of their answers
	toRepeat    map[string]*delivery // answers of a lost connection, until the replay shows which have counted
	hasReceived bool
}

// Consume calls the handler, up to Capacity times at once. After Close, or when ctx has ended,
// it finishes what is in hand, logs out and returns nil.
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
		link: q.newLink(q.options.OutageTimeout), handler: handler, stop: stop, abort: abort, toRepeat: map[string]*delivery{},
		retryDelay: float64(orDefault(options.RetryDelaySecs, 1)), inHand: map[string]*delivery{},
		slots: make(chan struct{}, orDefault(options.Capacity, 1)), handled: make(chan *delivery),
	}
	return c.run()
}

func (c *consumer) run() error {
	login := c.queue.options.Subscriber.request("subscriber")
	login["capacity"], login["replay"] = cap(c.slots), true
	var refusedAt time.Time
	for c.stop.Err() == nil || len(c.inHand) > 0 {
		ctx := c.abort // only what is in hand is worth waiting for after a stop
		if len(c.inHand) == 0 {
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
			return errorf(CodeTimeout, "stopped with messages in hand, which may come again")
		case ctx.Err() != nil: // stopped with nothing in hand
		case err.Code != cannotResume:
			return err
		// The server may still take the old connection for open. It keeps no session that has had no message.
		case c.hasReceived && refusedAt.IsZero():
			refusedAt = time.Now()
		case time.Since(refusedAt) > resumePatience:
			delete(login, "sessionid")
			c.queue.options.Listener(Event{"session-lost", c.url, err})
		}
	}
	return nil
}

// serve returns when the connection has ended, with an error if another one is of no use.
func (c *consumer) serve(capacity any) error {
	defer c.end()
	for _, d := range c.unconfirmed {
		c.toRepeat[d.ID] = d
	}
	if c.unconfirmed = nil; len(c.toRepeat) > 0 {
		c.send(c.abort, toJSON(map[string]any{"capacity": capacity})) // its reply comes after the replay
	}
	for stop, isLoggedOut := c.stop.Done(), false; c.abort.Err() == nil; {
		if stop == nil && !isLoggedOut && len(c.inHand) == len(c.unconfirmed) {
			c.send(c.abort, []byte(`{"logout":true}`))
			isLoggedOut = true
		}
		select {
		case <-stop:
			// There is no capacity 0. With 1, nothing new comes until the last ack, which the logout follows.
			c.send(c.abort, []byte(`{"capacity":1}`))
			stop = nil
		case d := <-c.handled:
			c.sendAnswer(d)
		case f := <-c.frames:
			if f == nil || isBusy(f.Code) {
				return nil
			} else if f.Code != 0 && f.Code != notHeld && f.Code != cannotBeDeadLetter {
				return errorf(f.Code, "%s", f.Reason)
			} else if f.Status != "" && (f.ID != "" || f.Code != 0) && len(c.unconfirmed) > 0 {
				f = c.confirm(f.Code) // the replies to capacity and logout have no id
			} else if f.Status != "" {
				for id, d := range c.toRepeat {
					delete(c.toRepeat, id)
					c.sendAnswer(d)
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
	if known := c.inHand[f.ID]; known != nil && !c.toRepeat[f.ID].cameBack(f) {
		known.again = f
		return
	}
	delete(c.toRepeat, f.ID)
	c.inHand[f.ID] = &delivery{frame: f, answer: map[string]any{"id": f.ID, "ack": 1}}
	go c.handle(c.inHand[f.ID])
}

func (c *consumer) handle(d *delivery) {
	if !put(c.abort, c.slots, struct{}{}) {
		return
	}
	message := d.Message
	message.Body, message.Traceparent = []byte(d.Body), d.Attributes["traceparent"]
	if message.Binary = d.Type == 2; message.Binary {
		message.Body, _ = base64.StdEncoding.DecodeString(d.Body) // the server has checked it
	}
	if err := c.handler(c.abort, message); err != nil {
		line := strings.Join(strings.FieldsFunc(err.Error(), unicode.IsControl), " ")
		if len(line) > reasonBytes {
			line = line[:reasonBytes]
		}
		d.answer["ack"], d.answer["reason"] = 0, strings.ToValidUTF8(line, "")
		if !errors.As(err, &rejection{}) {
			d.answer["retry"] = math.Max(c.retryDelay, math.Min(math.Ldexp(c.retryDelay, d.Deliveries-1), longestRetrySecs))
		}
		c.queue.options.Listener(Event{"handler-failed", "", err})
	}
	<-c.slots
	put(c.abort, c.handled, d)
}

func (c *consumer) sendAnswer(d *delivery) {
	d.again, c.unconfirmed = nil, append(c.unconfirmed, d)
	c.send(c.abort, toJSON(d.answer))
}

// confirm takes the reply to the oldest answer. A delivery that has crossed the answer is a mere replay,
// unless the answer did not end it: then it is returned.
func (c *consumer) confirm(code int) *frame {
	d := c.unconfirmed[0]
	c.unconfirmed, c.wasAnswered = c.unconfirmed[1:], true
	if code == cannotBeDeadLetter {
		d.answer = map[string]any{"id": d.ID, "ack": 1}
		c.sendAnswer(d)
		return nil
	}
	delete(c.inHand, d.ID)
	if code == notHeld || d.cameBack(d.again) {
		return d.again
	}
	return nil
}
