package holdfast

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"time"
	"unicode/utf8"
)

const (
	maxMessageBytes      = 1 << 20
	typeText, typeBinary = 1, 2
)

// A Durability is the guarantee that the confirmation of a publish gives. Zero selects the queue's default-durability.
type Durability int

// The durabilities, which the protocol and holdfastctl call 0, 1 and 2.
const (
	InMemory Durability = -1 // The leader has the message in memory.
	Written  Durability = 1  // A quorum has written the message.
	Synced   Durability = 2  // A quorum has fsynced the message.
)

// PublishOptions configures one message. A zero field selects the default. Durations are rounded up to whole seconds.
type PublishOptions struct {
	// Key is the message key, of up to 128 bytes. The queue's key-mode determines its effect.
	Key        string
	Attributes map[string]string
	// Delay is the time before the first delivery, up to 365 days. The default is the queue's delay-secs, and a
	// negative value means no delay.
	Delay time.Duration
	// DeliverAt is the time of the first delivery, instead of Delay. A past time means now.
	DeliverAt time.Time
	// JobID has up to 128 bytes and is unique among the queue's pending jobs. If it is in use, nothing is stored, unless
	// Replace is set, which also cancels a running job. [Result.Job] reports what has happened.
	JobID   string
	Replace bool
	// TTL is the time after which the message expires.
	TTL        time.Duration
	Durability Durability
	// Priority is from 1 (first) to 16. The default is 8.
	Priority int
	// Another publish with this DedupID within the queue's dedup-window-secs stores nothing and returns the first id.
	// [Destination.PublishAsync] and [Destination.PublishMany] report that in [Result.IsDuplicate].
	DedupID string
	// Kind is a label such as "article", and Subject is a path such as "news/sport". Subscriptions can filter on them.
	Kind, Subject string
	// Binary sends the body as binary data even if it is valid UTF-8.
	Binary bool
}

// An Outgoing is one message for [Destination.PublishMany].
type Outgoing struct {
	Body    []byte
	Options PublishOptions
}

// A Result is the outcome of a publish. It has either the message id or an error.
type Result struct {
	ID  string
	Err error
	// IsDuplicate means that nothing was stored because of the deduplication id. ID is then that of the first message.
	IsDuplicate bool
	// Job is empty if the message has no job id or is a duplicate.
	Job JobResult
	// Started means that the replaced job was in flight.
	Started bool
}

// A Destination is the part of a [Queue] or [Topic] that publishes. Messages are stored once and in call order.
type Destination struct {
	client *Client
	target target
}

// Name returns the name of the queue or topic.
func (d Destination) Name() string { return d.target.name }

// Publish returns the message id when the cluster has confirmed the message. During an outage, it returns [ErrTimeout]
// at the deadline of ctx, or else after [Options.PublishTimeout]. The error states whether the message may be stored.
func (d Destination) Publish(ctx context.Context, body []byte, options PublishOptions) (string, error) {
	ctx, release := d.limit(ctx)
	defer release()
	result := <-d.PublishAsync(ctx, body, options)
	return result.ID, result.Err
}

// limit returns a context that ends when the destination has had no reply for PublishTimeout, so that a message which
// only waits for its turn does not time out. Call release when the publishes have their results.
func (d Destination) limit(ctx context.Context) (_ context.Context, release func()) {
	timeout := d.client.config.PublishTimeout
	if _, hasDeadline := ctx.Deadline(); hasDeadline || timeout < 0 {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() {
		for left := timeout - d.client.silenceOf(d.target); left > 0 && ctx.Err() == nil; {
			sleep(ctx, left)
			left = timeout - d.client.silenceOf(d.target)
		}
		cancel(fmt.Errorf("no confirmation for %s (%w)", timeout, context.DeadlineExceeded))
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// PublishJSON publishes the JSON encoding of value, with the attribute content-type set to application/json.
func (d Destination) PublishJSON(ctx context.Context, value any, options PublishOptions) (string, error) {
	message, err := JSON(value, options)
	if err != nil {
		return "", err
	}
	return d.Publish(ctx, message.Body, message.Options)
}

// JSON returns the message that [Destination.PublishJSON] would publish, for use with [Destination.PublishMany].
func JSON(value any, options PublishOptions) (Outgoing, error) {
	body, err := marshal(value)
	if err != nil {
		return Outgoing{}, errorf(CodeInvalid, "the body cannot be encoded as JSON: %w", err)
	}
	attributes := map[string]string{"content-type": "application/json"}
	maps.Copy(attributes, options.Attributes)
	options.Attributes = attributes
	return Outgoing{body, options}, nil
}

// PublishMany publishes the messages in order, without waiting for each confirmation. It always returns one result for
// each message. The error is the first error in the results. After a timeout, the remaining messages fail too.
func (d Destination) PublishMany(ctx context.Context, messages []Outgoing) (results []Result, err error) {
	ctx, release := d.limit(ctx)
	defer release()
	pending := make([]<-chan Result, len(messages))
	for i, message := range messages {
		pending[i] = d.PublishAsync(ctx, message.Body, message.Options)
	}
	for i := range pending {
		if results = append(results, <-pending[i]); err == nil {
			err = results[i].Err
		}
	}
	return results, err
}

// PublishAsync starts a publish and returns a channel that receives its result. It blocks only while
// [Options.MaxPending] messages are unconfirmed. The caller may reuse body as soon as the call returns.
// [Options.PublishTimeout] does not apply.
func (d Destination) PublishAsync(ctx context.Context, body []byte, options PublishOptions) <-chan Result {
	results := make(chan Result, 1)
	endSpan := d.startSend(ctx, &options)
	report := func(result Result) {
		endSpan(result.ID, result.Err)
		results <- result
	}
	if err := d.submit(ctx, body, options, report); err != nil {
		report(Result{Err: err})
	}
	return results
}

// startSend starts the span of a publish, and adds its context to a copy of the attributes in options.
func (d Destination) startSend(ctx context.Context, options *PublishOptions) (end func(id string, err error)) {
	tracer := d.client.config.Tracer
	if tracer == nil {
		return func(string, error) {}
	}
	attributes := map[string]string{}
	maps.Copy(attributes, options.Attributes)
	options.Attributes = attributes
	return tracer.StartSend(ctx, d.Name(), attributes)
}

// submit either returns an error or arranges for one call of report.
func (d Destination) submit(ctx context.Context, body []byte, options PublishOptions, report func(Result)) error {
	if err := d.target.check(); err != nil {
		return err
	}
	entry, err := encodeEntry(body, &options)
	if err != nil {
		return err
	}
	publisher, err := d.client.beginPublish(d.target)
	if err != nil {
		return err
	}
	publisher.add(ctx, &publish{entry: entry, isDurable: options.Durability != InMemory, report: func(result Result) {
		report(result)
		d.client.endPublish(publisher)
	}})
	return nil
}

func isBinary(body []byte, options *PublishOptions) bool { return options.Binary || !utf8.Valid(body) }

func checkSize(body []byte, options *PublishOptions) error {
	size := len(body)
	for name, value := range options.Attributes {
		size += len(name) + len(value)
	}
	if size > maxMessageBytes {
		return errorf(CodeTooLarge, "the message has %d bytes, but the limit is %d", size, maxMessageBytes)
	}
	return nil
}

// encodeOutput returns the JSON object of a message that is published with an ack. to is its destination.
func encodeOutput(to string, body []byte, options PublishOptions) ([]byte, error) {
	if err := checkSize(body, &options); err != nil {
		return nil, err
	}
	if options.JobID != "" || options.Replace {
		return nil, errorf(CodeInvalid, "a message that is published with an ack cannot have a job id")
	}
	request := struct {
		To         string            `json:"to"`
		Body       string            `json:"body"`
		Type       int               `json:"type"`
		Key        string            `json:"publisherkey,omitempty"`
		Attributes map[string]string `json:"attributes,omitempty"`
		Delay      any               `json:"delay,omitempty"`
		DeliverAt  any               `json:"deliverat,omitempty"`
		Durability any               `json:"durability,omitempty"`
		TTL        int64             `json:"ttl,omitempty"`
		Priority   int               `json:"priority,omitempty"`
		DedupID    string            `json:"dedupid,omitempty"`
		Kind       string            `json:"kind,omitempty"`
		Subject    string            `json:"topic,omitempty"`
	}{
		Key: options.Key, Attributes: options.Attributes, TTL: wholeSeconds(options.TTL), Priority: options.Priority,
		DedupID: options.DedupID, Kind: options.Kind, Subject: options.Subject, To: to,
	}
	if isBinary(body, &options) {
		request.Body, request.Type = base64.StdEncoding.EncodeToString(body), typeBinary
	} else {
		request.Body, request.Type = string(body), typeText
	}
	if options.Delay != 0 {
		request.Delay = wholeSeconds(max(options.Delay, 0))
	}
	if !options.DeliverAt.IsZero() {
		request.DeliverAt = options.DeliverAt.UnixMilli()
	}
	if options.Durability != 0 {
		request.Durability = max(options.Durability, 0)
	}
	return encode(request), nil
}

// wholeSeconds rounds a duration up.
func wholeSeconds(duration time.Duration) int64 {
	seconds := int64(duration / time.Second)
	if duration%time.Second > 0 {
		seconds++
	}
	return seconds
}
