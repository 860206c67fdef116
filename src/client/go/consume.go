package holdfast

import (
	"context"
	"time"
)

// A Handler processes one message.
//
// Returning nil acknowledges the message. Returning the result of [Reject] dead-letters it, and returning the result of
// [RetryAfter] or [Snooze] retries it after that delay. Any other error, or a panic, is logged and retries the
// message with the queue's backoff.
//
// ctx is cancelled when the handler's result no longer counts. [context.Cause] then matches [ErrTimeout] after the
// handler's timeout, [ErrRevoked] after a revocation or a lost session, and [ErrClosed] after the grace period of a
// shutdown. The handler counts towards Concurrency until it returns. ctx has the values of the context that was passed
// to Consume.
type Handler func(ctx context.Context, message *Message) error

// A BatchHandler is like a [Handler] for several messages. Its result applies to all messages that it has not settled
// individually. A revocation cancels ctx only if no unsettled message remains.
type BatchHandler func(ctx context.Context, messages []*Message) error

// ConsumeOptions configures a consumer. A zero field selects the default.
type ConsumeOptions struct {
	// Concurrency is the maximum number of concurrent handler calls. The default is 1.
	Concurrency int
	// Prefetch is the number of further messages that may wait in the consumer for a free handler. The default is 0.
	Prefetch int
	// Timeout is the time after which a handler is cancelled and its message is retried. The default is no limit.
	Timeout time.Duration
	// If ManualAck is true, returning nil does not acknowledge. A message counts towards Concurrency until it is
	// settled.
	ManualAck bool
}

// BatchOptions configures a consumer with a [BatchHandler]. A zero field selects the default.
type BatchOptions struct {
	ConsumeOptions
	// MaxSize is the maximum number of messages in a batch. The default is 10.
	MaxSize int
	// MaxWait is how long the first message of a batch waits for more messages. The default is 1 second.
	MaxWait time.Duration
}

// Consume calls the handler for each message, each time in a new goroutine, until ctx ends or the client is closed.
//
// It then takes no more messages and waits for the running handlers. After [Options.GracePeriod], it cancels them,
// requeues their messages and no longer waits for them. It returns nil after such a shutdown, or [ErrTimeout] if a
// settlement is still unconfirmed after [Options.CloseTimeout]. It returns another error if it cannot continue, for
// example because the queue does not exist.
func (q *Queue) Consume(ctx context.Context, handler Handler, options ConsumeOptions) error {
	if handler == nil {
		return errorf(CodeInvalid, "the handler is nil")
	}
	single := func(ctx context.Context, messages []*Message) error { return handler(ctx, messages[0]) }
	return q.consume(ctx, single, BatchOptions{ConsumeOptions: options, MaxSize: 1}, false)
}

// ConsumeBatch is like [Queue.Consume], but calls the handler with several messages at a time.
func (q *Queue) ConsumeBatch(ctx context.Context, handler BatchHandler, options BatchOptions) error {
	if handler == nil {
		return errorf(CodeInvalid, "the handler is nil")
	}
	return q.consume(ctx, handler, options, true)
}

func (q *Queue) consume(ctx context.Context, handler BatchHandler, options BatchOptions, isBatch bool) error {
	if err := q.target.check(); err != nil {
		return err
	}
	if min(options.Concurrency, options.Prefetch, options.MaxSize) < 0 || min(options.Timeout, options.MaxWait) < 0 {
		return errorf(CodeInvalid, "the options of a consumer must not be negative")
	}
	if err := q.client.config.load(); err != nil {
		return err
	}
	options.Concurrency = orDefault(options.Concurrency, 1)
	options.MaxSize = orDefault(options.MaxSize, 10)
	options.MaxWait = orDefault(options.MaxWait, time.Second)
	c := newConsumer(ctx, q, handler, options, isBatch)
	if err := q.client.addConsumer(c); err != nil {
		return err
	}
	defer q.client.removeConsumer(c)
	defer context.AfterFunc(ctx, c.stop)()
	return c.run()
}
