package holdfast

import (
	"context"
	"fmt"
	"unicode/utf8"
)

const (
	minSizeLimit, maxSizeLimit = 1024, 1 << 20 // the minimum and maximum of max-ws-msg-len
	maxInFlight                = 4096          // the number of publishes that the server remembers for each producer
	codeOutcomeForgotten       = 219
	// InMemory selects durability 0. The Durability field cannot use 0 for it, because zero selects the default.
	InMemory = -1
)

// PublishOptions configures one message. A zero field selects the default.
type PublishOptions struct {
	Key         string            `json:"publisherkey,omitempty"`
	Attributes  map[string]string `json:"attributes,omitempty"`
	Traceparent string            `json:"-"`
	DelaySecs   int               `json:"delay,omitempty"`
	TTLSecs     int               `json:"ttl,omitempty"`
	Durability  int               `json:"durability"` // InMemory, 1 or 2
	Priority    int               `json:"priority,omitempty"`
	DedupID     string            `json:"dedupid,omitempty"`
	Kind        string            `json:"kind,omitempty"`
	Topic       string            `json:"topic,omitempty"`
	Binary      bool              `json:"-"` // send the body as binary even if it is valid UTF-8
}

// Result is the outcome of a publish.
type Result struct {
	ID  string
	Err error
}

type publish struct {
	ctx                context.Context
	text               []byte
	seq                uint64
	isDurable, wasSent bool
	result             chan Result
}

var errUncertain = errorf(CodeUncertain, "the message may or may not be stored: the server can no longer check a retry")

// Publish sends a message and returns its id when the cluster has confirmed it. If ctx ends first, the message may or
// may not be stored.
func (q *Queue) Publish(ctx context.Context, body []byte, options PublishOptions) (string, error) {
	result := <-q.Submit(ctx, body, options)
	return result.ID, result.Err
}

// Submit starts a publish and returns a channel for its result. It blocks only while MaxPending messages are
// unconfirmed.
func (q *Queue) Submit(ctx context.Context, body []byte, options PublishOptions) <-chan Result {
	result, isDurable := make(chan Result, 1), options.Durability != InMemory
	p := &publish{ctx: ctx, text: encode(body, options), isDurable: isDurable, result: make(chan Result, 1)}
	if len(p.text) > maxSizeLimit {
		result <- Result{Err: errorf(CodeTooLarge, "the message is longer than 1 MiB")}
	} else if err := q.offer(ctx, q.pendingSlots, p); err != nil {
		result <- Result{Err: err}
	} else {
		_ = q.offer(ctx, q.publishes, p) // the select below reports any failure
		go func() {
			select {
			case outcome := <-p.result:
				result <- outcome
			case <-ctx.Done():
				result <- Result{Err: errorf(CodeTimeout, "publish: %w", ctx.Err())}
			case <-q.closed.Done():
				result <- Result{Err: errorf(CodeClosed, "closed before the message was confirmed")}
			}
			<-q.pendingSlots
		}()
	}
	return result
}

// offer sends p on the channel. It returns an error if ctx ends or the queue is closed first.
func (q *Queue) offer(ctx context.Context, channel chan *publish, p *publish) error {
	select {
	case channel <- p:
		return nil
	case <-ctx.Done():
		return errorf(CodeTimeout, "publish: %w", ctx.Err())
	case <-q.closed.Done():
		return errorf(CodeClosed, "the queue is closed")
	}
}

func encode(body []byte, options PublishOptions) []byte {
	request := struct {
		PublishOptions
		Body any `json:"body"`
		Type int `json:"type"`
	}{options, string(body), 1}
	if options.Binary || !utf8.Valid(body) {
		request.Body, request.Type = append([]byte{}, body...), 2
	}
	if options.Traceparent != "" {
		request.Attributes = map[string]string{}
		for name, value := range options.Attributes {
			request.Attributes[name] = value
		}
		request.Attributes["traceparent"] = options.Traceparent
	}
	request.Durability = orDefault(options.Durability, 1)
	if options.Durability == InMemory {
		request.Durability = 0
	}
	return toJSON(request)
}

// runPublisher stores every publish until its reply arrives, and resends unconfirmed publishes after each login.
func (q *Queue) runPublisher() {
	login := q.options.Publisher.request("publisher")
	login["producerid"] = ""
	for first := receive(q.closed, q.publishes); first != nil; first = receive(q.closed, q.publishes) {
		l, pending := q.newReconnector(q.options.OutageTimeout), []*publish{q.number(first)}
		reply, err := l.connect(q.closed, login)
		for ; err == nil; reply, err = l.connect(q.closed, login) {
			// A new producer cannot recognize the retry of a publish that was sent to the previous one.
			isNew := reply.ProducerID != login["producerid"]
			login["producerid"] = reply.ProducerID
			pending = fail(pending, errUncertain, func(p *publish) bool { return isNew && p.wasSent && p.isDurable })
			pending = q.publishOn(l.connection, pending)
		}
		for len(q.publishes) > 0 {
			pending = append(pending, <-q.publishes)
		}
		if q.closed.Err() == nil {
			fail(pending, err, func(*publish) bool { return true })
		}
	}
}

// publishOn sends publishes on c until the connection ends, and returns those that are still unconfirmed.
func (q *Queue) publishOn(c *connection, unsent []*publish) (sent []*publish) {
	defer c.end()
	for maxAccepted := minSizeLimit; q.closed.Err() == nil; {
		// The server closes the connection on an oversize message without identifying the message. A message that is
		// larger than every message accepted so far is therefore a size probe: nothing is sent after it until its reply
		// arrives.
		isProbing := len(sent) > 0 && len(sent[len(sent)-1].text) > maxAccepted
		if len(unsent) > 0 && !isProbing && len(sent) < maxInFlight {
			if unsent[0].ctx.Err() == nil {
				unsent[0].wasSent = true
				c.send(q.closed, unsent[0].text)
				sent = append(sent, unsent[0])
			}
			unsent = unsent[1:]
			continue
		}
		select {
		case p := <-q.publishes:
			unsent = append(unsent, q.number(p))
		case reply := <-c.frames:
			if reply == nil && c.err.Code == CodeTooLarge && isProbing {
				return fail(append(sent, unsent...), c.err, func(p *publish) bool { return len(p.text) >= len(sent[len(sent)-1].text) })
			} else if reply == nil || len(sent) == 0 {
				return append(sent, unsent...)
			} else if reply.Code == codeOutcomeForgotten {
				sent[0].result <- Result{Err: errUncertain}
			} else if reply.Code != 0 {
				sent[0].result <- Result{Err: errorf(reply.Code, "%s", reply.Reason)}
			} else {
				sent[0].result <- Result{ID: reply.ID}
			}
			if len(sent[0].text) > maxAccepted {
				maxAccepted = len(sent[0].text)
			}
			q.repliedSeq, sent, c.hasReply = sent[0].seq, sent[1:], true
		case <-q.closed.Done():
		}
	}
	return nil
}

// number gives p the next sequence number, by which the server recognizes a retry, and returns p.
func (q *Queue) number(p *publish) *publish {
	q.lastSeq++
	if p.seq = q.lastSeq; p.isDurable {
		p.text = fmt.Appendf(p.text[:len(p.text)-len("}\n")], `,"producerseq":%d,"producerack":%d}`, p.seq, q.repliedSeq)
	}
	return p
}

// fail reports err for the publishes that match, and returns the others.
func fail(pending []*publish, err *Error, matches func(*publish) bool) (others []*publish) {
	for _, p := range pending {
		if matches(p) {
			p.result <- Result{Err: err}
		} else {
			others = append(others, p)
		}
	}
	return others
}
