// Package holdfast is the client library for the Holdfast message queue. It reconnects after a failure, retries
// publishes without creating duplicates, and retries failed handlers.
//
// One [Client] serves any number of queues and topics:
//
//	client, err := holdfast.Connect(ctx, holdfast.Options{}) // uses HOLDFAST_URL, HOLDFAST_ACCESS_KEY and HOLDFAST_CA
//	defer client.Close()
//	jobs, err := client.DeclareQueue(ctx, "jobs", nil)
//	id, err := jobs.PublishJSON(ctx, job, holdfast.PublishOptions{})
//	err = jobs.Consume(ctx, handle, holdfast.ConsumeOptions{Concurrency: 8})
//
// All types are safe for concurrent use. Every error of the library is an [*Error].
package holdfast

import (
	"context"
	"math"
	"sync"
	"time"
)

const (
	idleHeartbeats    = 15  // A publisher or control connection is closed when it has been idle for this many heartbeat intervals.
	maxIdlePublishers = 256 // With this many publishers, a new one replaces an idle one.
)

// A Client is an application's access to a cluster. It has one connection for each destination to which it has recently
// published, and one for each consumer.
type Client struct {
	config      *config
	closed      context.Context // ends when Close no longer waits for publishes
	setClosed   context.CancelCauseFunc
	publishing  sync.WaitGroup // counts the publishes that have no result yet
	connections sync.WaitGroup // counts the goroutines that maintain the publishers' connections
	closeOnce   sync.Once
	closeErr    error

	mu               sync.Mutex
	publishers       map[target]*publisher
	consumers        map[*consumer]struct{}
	isClosing        bool
	refusesPublishes bool
}

// A Queue is a handle for a queue or a subscription.
type Queue struct{ Destination }

// A Topic is a handle for a topic, which copies each message to its subscriptions.
type Topic struct{ Destination }

// NewClient returns a client that checks the options, reads the environment and connects at its first use. A web server
// can therefore start while the cluster is down. Each call returns [ErrInvalid] while the configuration is invalid.
func NewClient(options Options) *Client {
	c := &Client{config: newConfig(options), publishers: map[target]*publisher{}, consumers: map[*consumer]struct{}{}}
	c.closed, c.setClosed = context.WithCancelCause(context.Background())
	c.config.onConnectionQuota = func() {
		c.config.controls.closeIdle(false)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.closeIdlePublishers(0)
	}
	return c
}

// Connect returns a client after one of the nodes has accepted the access key. ctx applies only to this call.
func Connect(ctx context.Context, options Options) (*Client, error) {
	c := NewClient(options)
	if _, err := c.config.runCommand(ctx, nil); err != nil {
		return nil, err
	}
	return c, nil
}

// Queue returns a handle for an existing queue or subscription, without any network traffic.
func (c *Client) Queue(name string) *Queue { return &Queue{Destination{c, target{"queue", name}}} }

// Topic returns a handle for an existing topic, without any network traffic.
func (c *Client) Topic(name string) *Topic { return &Topic{Destination{c, target{"topic", name}}} }

// Close stops all consumers as a cancellation of their contexts does, waits for pending publishes, and closes the
// connections. Handlers may still publish while they finish. Close returns [ErrTimeout] if something is unconfirmed
// after [Options.CloseTimeout]. A handler must not wait for Close.
func (c *Client) Close() error {
	c.closeOnce.Do(func() {
		consumers := c.stopConsumers()
		for _, consumer := range consumers {
			<-consumer.drained
		}
		c.closeErr = c.closePublishers()
		c.config.controls.closeIdle(true)
		for _, consumer := range consumers {
			if <-consumer.ended; c.closeErr == nil {
				c.closeErr = consumer.err
			}
		}
	})
	return c.closeErr
}

func (c *Client) stopConsumers() (stopped []*consumer) {
	c.mu.Lock()
	c.isClosing = true
	for consumer := range c.consumers {
		stopped = append(stopped, consumer)
	}
	c.mu.Unlock()
	for _, consumer := range stopped {
		consumer.stop()
	}
	return stopped
}

func (c *Client) closePublishers() error {
	c.mu.Lock()
	c.refusesPublishes = true
	c.mu.Unlock()
	unconfirmed := errorf(CodeClosed, "the client was closed before the message was confirmed")
	deadline := time.AfterFunc(c.config.CloseTimeout, func() { c.setClosed(unconfirmed) })
	c.publishing.Wait()
	isInTime := deadline.Stop()
	c.setClosed(unconfirmed)
	c.connections.Wait()
	if !isInTime {
		return errorf(CodeTimeout, "close timed out before all publishes were confirmed")
	}
	return nil
}

// beginPublish returns the target's publisher, which stays open until the matching call of endPublish.
func (c *Client) beginPublish(to target) (*publisher, error) {
	if err := c.config.load(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusesPublishes {
		return nil, ErrClosed
	}
	p := c.publishers[to]
	if p == nil {
		c.closeIdlePublishers(maxIdlePublishers - 1)
		p = newPublisher(c, to)
		c.publishers[to] = p
	}
	p.users++
	c.publishing.Add(1)
	return p, nil
}

func (c *Client) endPublish(p *publisher) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.users--; p.users == 0 {
		p.idleTimer.Reset(idleHeartbeats * c.config.Heartbeat)
	}
	c.publishing.Done()
}

// silenceOf returns the time since the last reply to a publish to the target, or the longest duration if there was none.
// A login behind which the publisher has waited counts as a reply.
func (c *Client) silenceOf(to target) time.Duration {
	c.mu.Lock()
	p := c.publishers[to]
	c.mu.Unlock()
	if p == nil {
		return math.MaxInt64
	}
	p.Lock()
	defer p.Unlock()
	return min(time.Since(p.repliedAt), time.Since(p.turn.progressAt()))
}

// closeIdlePublishers closes idle publishers until the client has at most limit publishers. It requires the lock.
func (c *Client) closeIdlePublishers(limit int) {
	for _, p := range c.publishers {
		if len(c.publishers) > limit {
			c.closeIfIdle(p)
		}
	}
}

// closeIfIdle requires the lock. A cancelled message in flight keeps the publisher open, because it could be stored after
// the messages of the next publisher.
func (c *Client) closeIfIdle(p *publisher) {
	if p.users == 0 && p.inFlight.Load() == 0 && c.publishers[p.target] == p {
		delete(c.publishers, p.target)
		p.idleTimer.Stop()
		p.stop(errStopped)
	}
}

// addConsumer registers a consumer, so that Close stops it.
func (c *Client) addConsumer(consumer *consumer) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosing {
		return ErrClosed
	}
	c.consumers[consumer] = struct{}{}
	return nil
}

func (c *Client) removeConsumer(consumer *consumer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.consumers, consumer)
}
