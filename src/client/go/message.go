package holdfast

import (
	"context"
	"encoding/json"
	"strings"
	"time"
	"unicode"
)

const (
	maxReasonBytes = 256
	maxRetryDelay  = 365 * 24 * time.Hour
)

// A Message is one delivery of a message.
//
// The handler's result normally settles it. Ack, Retry, RetryAfter and Reject settle it explicitly, from any goroutine
// and without waiting for the server. They return [ErrRevoked] if the message is already settled or was revoked.
type Message struct {
	ID         string
	Queue      string // the queue or subscription that delivered the message
	Body       []byte
	Binary     bool // whether the message was published as binary data
	Key        string
	Attributes map[string]string
	Deliveries int // the number of this delivery, starting at 1
	ReceivedAt time.Time

	// These fields are set only in a message from a topic.
	SequenceNumber uint64
	Kind, Subject  string
	AcceptedAt     time.Time
	Replayed       bool

	// These fields are set only in a message from a subscription's dead-letter queue.
	DeadDeliveries int
	DeadReason     string
	DeadAt         time.Time

	settle func(settlement) bool
	// addOutput stores a publish request for the ack. It returns false if the application has settled the message.
	addOutput func(request []byte) bool
	ctx       context.Context // the handler's context, for tracing
}

func newMessage(queue string, f *frame, settle func(settlement) bool, addOutput func([]byte) bool) *Message {
	return &Message{
		ID: f.ID, Queue: queue, Body: f.body, Binary: f.isBinary, Key: f.key, Attributes: f.Attributes,
		Deliveries: f.Deliveries, ReceivedAt: timeOf(f.receivedMs),
		SequenceNumber: f.SequenceNumber, Kind: f.Kind, Subject: f.Topic, AcceptedAt: timeOf(f.AcceptedAt),
		Replayed: f.Replayed, DeadDeliveries: f.DeadDeliveries, DeadReason: f.DeadReason, DeadAt: timeOf(f.DeadAt),
		settle: settle, addOutput: addOutput,
	}
}

func timeOf(milliseconds int64) time.Time {
	if milliseconds == 0 {
		return time.Time{}
	}
	return time.UnixMilli(milliseconds)
}

// JSON decodes the body into value, as [json.Unmarshal] does.
func (m *Message) JSON(value any) error {
	if err := json.Unmarshal(m.Body, value); err != nil {
		return errorf(CodeInvalid, "cannot decode the body: %w", err)
	}
	return nil
}

// A Target is a [*Queue] or a [*Topic].
type Target interface{ destination() Destination }

func (d Destination) destination() Destination { return d }

// PublishOnAck adds a message that is published atomically with the ack of m, so that a pipeline step takes effect
// exactly once. The call sends nothing. If m is retried, rejected or revoked, the added messages are discarded. If the
// server rejects one of them, none is published, and the library logs the error and retries m.
//
// When a [BatchHandler] returns nil, the messages that it has not settled and their added messages form one atomic
// request. PublishOnAck returns [ErrInvalid] if the application has already settled m.
func (m *Message) PublishOnAck(to Target, body []byte, options PublishOptions) (err error) {
	d := to.destination()
	if err := d.target.check(); err != nil || m.addOutput == nil {
		return err
	}
	endSpan := d.startSend(m.ctx, &options)
	defer func() { endSpan("", err) }()
	request, err := encodeOutput(d.target.address(), body, options)
	if err == nil && !m.addOutput(request) {
		return errorf(CodeInvalid, "PublishOnAck was called after message %s had been settled", m.ID)
	}
	return err
}

// Ack acknowledges the message.
func (m *Message) Ack() error { return m.settleAs(ack) }

// Retry requests a new delivery after the queue's backoff.
func (m *Message) Retry(reason string) error { return m.settleAs(retry(reason)) }

// RetryAfter requests a new delivery after the delay, which is rounded up to whole seconds and limited to 365 days.
func (m *Message) RetryAfter(delay time.Duration, reason string) error {
	return m.settleAs(retryAfter(delay, reason))
}

// Snooze works like [Message.RetryAfter], but uses no attempt and does not count as a delivery.
func (m *Message) Snooze(delay time.Duration, reason string) error {
	return m.settleAs(snooze(delay, reason))
}

// SnoozeQueue works like [Message.Snooze], and holds the queue like [SnoozeQueue].
func (m *Message) SnoozeQueue(delay time.Duration, reason string) error {
	return m.settleAs(snoozeQueue(delay, reason))
}

// Reject dead-letters the message.
func (m *Message) Reject(reason string) error { return m.settleAs(reject(reason)) }

// settleAs settles the message. It does nothing if the application has constructed the Message itself, as in a test.
func (m *Message) settleAs(how settlement) error {
	if m.settle != nil && !m.settle(how) {
		return ErrRevoked
	}
	return nil
}

// A settlement is an ack or nack request.
type settlement struct {
	ID      string `json:"id"`
	Ack     int    `json:"ack"`
	Retry   any    `json:"retry,omitempty"`  // true for the queue's backoff, or a number of seconds
	Snooze  any    `json:"snooze,omitempty"` // a number of seconds
	Hold    bool   `json:"hold,omitempty"`
	Unseen  bool   `json:"unseen,omitempty"`
	Requeue bool   `json:"requeue,omitempty"`
	Reason  string `json:"reason,omitempty"`

	transaction *transaction // if set, its request is sent instead of this ack
}

// A transaction acknowledges its deliveries and publishes their outputs atomically.
type transaction struct {
	deliveries []*delivery
	request    []byte
	sentOn     *connection
}

// ackAll returns the settlement that the deliveries share. Without outputs, it is an ordinary ack.
func ackAll(deliveries []*delivery) settlement {
	var ids []string
	var outputs []json.RawMessage
	for _, d := range deliveries {
		ids, outputs = append(ids, d.frame.ID), append(outputs, d.outputs...)
	}
	if len(outputs) == 0 {
		return ack
	}
	request := encode(fields{"acks": ids, "publish": outputs})
	return settlement{Ack: 1, transaction: &transaction{deliveries: deliveries, request: request}}
}

var (
	ack = settlement{Ack: 1}
	// unseen puts back a message that no handler has started. This does not count as a delivery.
	unseen = settlement{Unseen: true}
	// requeue puts back a message whose handler was interrupted by a shutdown. This does not count as a failure.
	requeue = settlement{Requeue: true}
)

func retry(reason string) settlement  { return settlement{Retry: true, Reason: encodeReason(reason)} }
func reject(reason string) settlement { return settlement{Reason: encodeReason(reason)} }

func retryAfter(delay time.Duration, reason string) settlement {
	return settlement{Retry: wholeSeconds(min(max(delay, 0), maxRetryDelay)), Reason: encodeReason(reason)}
}

func snooze(delay time.Duration, reason string) settlement {
	return settlement{Snooze: retryAfter(delay, "").Retry, Reason: encodeReason(reason)}
}

func snoozeQueue(delay time.Duration, reason string) settlement {
	how := snooze(delay, reason)
	how.Hold = true
	return how
}

func (s settlement) isRejection() bool {
	return s.Ack == 0 && s.Retry == nil && s.Snooze == nil && !s.Unseen && !s.Requeue
}

// encodeReason returns a reason that the server accepts: one line of valid UTF-8 with at most maxReasonBytes bytes.
func encodeReason(text string) string {
	line := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
	return strings.ToValidUTF8(line[:min(len(line), maxReasonBytes)], "")
}
