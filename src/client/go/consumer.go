package holdfast

import (
	"context"
	"errors"
	"runtime/debug"
	"slices"
	"time"
)

// A call is one call of the handler.
type call struct {
	deliveries   []*delivery
	unsettled    int
	ctx          context.Context
	cancel       context.CancelCauseFunc
	stopWatching func() bool // stops watching ctx for the timeout
	hasReturned  bool
	hasTimedOut  bool
}

// A consumer runs an application's handler for the messages of one session. The session's lock protects its fields.
//
// A consumer has Concurrency slots. A call occupies one slot until the handler has returned and its messages are
// settled. That also applies after the call was cancelled, because a goroutine cannot be interrupted. The consumer's
// capacity, which is the server's limit of in-flight messages, covers only the unsettled messages, the free slots and
// Prefetch. The rest of a partial batch can be in transit when that batch starts. Those messages wait for the next call,
// because later ones could overtake them if they were returned. A handler for single messages is a batch handler with
// size 1.
type consumer struct {
	config     *config
	queue      target
	handler    BatchHandler
	options    BatchOptions
	isBatch    bool
	handlerCtx context.Context // the parent of each call's context
	sessionCtx context.Context
	timeoutErr *Error
	session    *session
	drained    chan struct{} // closed when the consumer has stopped and no longer waits for any handler
	ended      chan struct{} // closed when err is final
	err        error

	calls      map[*call]struct{}
	unsettled  int         // the number of unsettled messages in all calls
	waiting    []*delivery // the deliveries of the next batch, and the prefetched ones
	batchTimer *time.Timer
	isBatchDue bool // the batch timer has fired, and waiting is not empty
	graceTimer *time.Timer
	isStopping bool
	isDrained  bool
	// isOverrun means that the server delivered a message although no slot was free. That happens if a handler still
	// works on a message that the server no longer considers in flight, for example one that was deleted during an
	// outage. The capacity is 0 until a slot is free.
	isOverrun bool
}

func newConsumer(ctx context.Context, q *Queue, handler BatchHandler, options BatchOptions, isBatch bool) *consumer {
	sessionCtx, stopSession := context.WithCancelCause(context.Background())
	c := &consumer{
		config: q.client.config, queue: q.target, handler: handler, options: options, isBatch: isBatch,
		handlerCtx: context.WithoutCancel(ctx), sessionCtx: sessionCtx,
		timeoutErr: errorf(CodeTimeout, "the handler timed out after %s", options.Timeout),
		drained:    make(chan struct{}), ended: make(chan struct{}), calls: map[*call]struct{}{},
	}
	c.session = newSession(c.config, q.Name(), c, stopSession)
	return c
}

// run returns when the session has ended.
func (c *consumer) run() error {
	defer close(c.ended)
	c.err = c.config.maintain(c.sessionCtx, c.queue, c.session, &dialTurn{limit: c.config.consumerDials})
	c.session.Lock()
	defer c.session.Unlock()
	c.isStopping = true
	c.returnWaiting()
	c.abandonCalls(c.err)
	c.session.closeTimer.Stop()
	return c.err
}

// stop takes no more messages, waits for the handlers during the grace period, and then requeues what is left.
func (c *consumer) stop() {
	c.session.Lock()
	defer c.session.Unlock()
	if c.isStopping {
		return
	}
	c.isStopping = true
	c.returnWaiting()
	c.graceTimer = c.session.after(c.config.GracePeriod, func() {
		if !c.isDrained {
			c.config.log().Warn("holdfast: the grace period has ended; requeuing unfinished messages",
				"queue", c.queue.name, "count", c.unsettled)
			c.abandonCalls(errorf(CodeClosed, "the grace period of %s has ended", c.config.GracePeriod))
		}
	})
	c.closeIfDrained()
}

func (c *consumer) closeIfDrained() {
	if !c.isStopping || len(c.calls) > 0 || c.isDrained {
		return
	}
	c.isDrained = true
	if c.graceTimer != nil {
		c.graceTimer.Stop()
	}
	close(c.drained)
	c.session.close()
}

func (c *consumer) capacity() int {
	if c.isStopping || c.isOverrun {
		return 0
	}
	return c.unsettled + (c.options.Concurrency-len(c.calls))*c.options.MaxSize + c.prefetch()
}

// prefetch returns the number of messages that may wait for a slot. That is 0 if all calls are cancelled and may be hung.
func (c *consumer) prefetch() int {
	if c.options.Prefetch == 0 || len(c.calls) < c.options.Concurrency {
		return c.options.Prefetch
	}
	for call := range c.calls {
		if call.ctx.Err() == nil {
			return c.options.Prefetch
		}
	}
	return 0
}

func (c *consumer) onDelivery(d *delivery) {
	c.waiting = append(c.waiting, d)
	c.dispatch()
}

// dispatch starts the calls that are due, and returns the messages that may not wait.
func (c *consumer) dispatch() {
	if c.session.isHolding() {
		c.returnWaiting()
	}
	for !c.isStopping && len(c.calls) < c.options.Concurrency && (c.isBatchDue || len(c.waiting) >= c.options.MaxSize) {
		c.startCall()
	}
	if len(c.waiting) == 0 {
		return
	}
	excess := len(c.waiting) - c.prefetch()
	c.isOverrun = c.isOverrun || (len(c.calls) == c.options.Concurrency && excess > 0 && excess > c.unusedRoom())
	if c.isStopping || c.isOverrun {
		c.returnWaiting()
	} else if c.batchTimer == nil {
		var timer *time.Timer
		timer = c.session.after(c.options.MaxWait, func() {
			if c.batchTimer == timer {
				c.isBatchDue = true
				c.dispatch()
			}
		})
		c.batchTimer = timer
	}
}

// dispatchSoon defers dispatch, because the session may be about to revoke the waiting messages too.
func (c *consumer) dispatchSoon() {
	if len(c.waiting) > 0 {
		c.session.after(0, c.dispatch)
	}
}

// unusedRoom returns how many messages the running calls lack to be full. A cancelled call may be hung and does not
// count.
func (c *consumer) unusedRoom() (room int) {
	for call := range c.calls {
		if call.ctx.Err() == nil {
			room += c.options.MaxSize - len(call.deliveries)
		}
	}
	return room
}

// onRevocation handles a message that the server has taken back. The handler is cancelled only if it has no other
// unsettled message, so that the rest of a batch can still succeed.
func (c *consumer) onRevocation(d *delivery, err *Error) {
	if d.call == nil {
		c.removeWaiting(d)
		return
	}
	c.cancelIfLast(d, err)
	c.detach(d)
}

// onWithdrawal works like onRevocation, but leaves the message of a handler unsettled.
func (c *consumer) onWithdrawal(d *delivery, err *Error) {
	if d.call == nil {
		c.removeWaiting(d)
		c.session.settle(d, unseen)
		return
	}
	// A cancelled context no longer reports its deadline.
	if deadline, ok := d.call.ctx.Deadline(); ok {
		c.session.after(time.Until(deadline), func() { c.settle(d, requeue) })
	}
	c.cancelIfLast(d, err)
	c.session.update()
}

func (c *consumer) removeWaiting(d *delivery) {
	c.waiting = slices.DeleteFunc(c.waiting, func(other *delivery) bool { return other == d })
	c.takeWaiting(0) // This stops the batch timer if no message is left.
}

// cancelIfLast cancels the handler of d unless its result still matters for another message.
func (c *consumer) cancelIfLast(d *delivery, err *Error) {
	matters := func(other *delivery) bool { return other != d && other.call != nil && !other.isWithdrawn }
	if !slices.ContainsFunc(d.call.deliveries, matters) {
		d.call.cancel(err)
		c.dispatchSoon()
	}
}

func (c *consumer) takeWaiting(count int) (deliveries []*delivery) {
	if count < len(c.waiting) {
		deliveries, c.waiting = c.waiting[:count:count], c.waiting[count:]
		return deliveries
	}
	if c.batchTimer != nil {
		c.batchTimer.Stop()
	}
	deliveries, c.waiting, c.batchTimer, c.isBatchDue = c.waiting, nil, nil, false
	return deliveries
}

func (c *consumer) returnWaiting() {
	for _, d := range c.takeWaiting(len(c.waiting)) {
		c.session.settle(d, unseen)
	}
	c.session.update()
}

func (c *consumer) startCall() {
	deliveries := c.takeWaiting(c.options.MaxSize)
	call := &call{deliveries: deliveries, unsettled: len(deliveries), stopWatching: func() bool { return false }}
	call.ctx, call.cancel = context.WithCancelCause(c.handlerCtx)
	if c.options.Timeout > 0 {
		ctx, cancel := context.WithTimeoutCause(call.ctx, c.options.Timeout, c.timeoutErr)
		call.ctx = ctx
		call.stopWatching = context.AfterFunc(ctx, func() {
			defer cancel()
			c.session.Lock()
			defer c.session.Unlock()
			c.checkTimeout(call)
		})
	}
	for _, d := range deliveries {
		d.call = call
	}
	c.calls[call] = struct{}{}
	c.unsettled += len(deliveries)
	c.session.update()
	go c.runCall(call)
}

// runCall runs the handler without the lock, and then applies its result.
func (c *consumer) runCall(call *call) {
	messages := make([]*Message, len(call.deliveries))
	for i := range call.deliveries {
		d := call.deliveries[i]
		messages[i] = newMessage(c.queue.name, d.frame, func(how settlement) bool {
			c.session.Lock()
			defer c.session.Unlock()
			c.checkTimeout(call)
			return c.decide([]*delivery{d}, how)
		}, func(request []byte) bool {
			c.session.Lock()
			defer c.session.Unlock()
			if !d.isDecided {
				d.outputs = append(d.outputs, request)
			}
			return !d.isDecided
		})
	}
	ctx, endSpan := call.ctx, func(error) {}
	if c.config.Tracer != nil {
		ctx, endSpan = c.config.Tracer.StartProcess(ctx, messages, c.isBatch)
	}
	for _, m := range messages {
		m.ctx = ctx
	}
	err := errors.New("the handler called runtime.Goexit")
	defer func() {
		if value := recover(); value != nil {
			err = &panicError{value, debug.Stack()}
		}
		how := c.settlementFor(ctx, call, err)
		endSpan(err)
		c.session.Lock()
		defer c.session.Unlock()
		c.checkTimeout(call)
		if err != nil || !c.options.ManualAck {
			c.decide(call.deliveries, how)
		}
		call.hasReturned = true
		c.releaseIfFinished(call)
	}()
	err = c.handler(ctx, messages)
}

// settlementFor returns the settlement for a handler's result, and logs a failure.
func (c *consumer) settlementFor(ctx context.Context, call *call, err error) settlement {
	var nack *nackError
	if err == nil {
		return ack
	} else if errors.As(err, &nack) {
		return nack.settlement
	}
	// The cause of a cancellation has already been logged.
	if call.ctx.Err() == nil || !(errors.Is(err, call.ctx.Err()) || errors.Is(err, context.Cause(call.ctx))) {
		details := append(c.describe(call), "type", TypeName(err), "error", err)
		if panicked, ok := err.(*panicError); ok {
			details = append(details, "stack", string(panicked.stack))
		}
		c.config.log().ErrorContext(ctx, "holdfast: the handler failed", details...)
	}
	return retry(TypeName(err) + ": " + textOf(err))
}

// describe returns the log attributes that identify a call.
func (c *consumer) describe(call *call) []any {
	details := []any{"queue", c.queue.name, "id", call.deliveries[0].frame.ID}
	if c.isBatch {
		details = append(details, "batch_size", len(call.deliveries))
	}
	return details
}

// checkTimeout retries the messages of a call that has timed out. It also runs before the application settles a
// message, because a handler can notice its deadline before the library does.
func (c *consumer) checkTimeout(call *call) {
	if call.hasTimedOut || context.Cause(call.ctx) != error(c.timeoutErr) {
		return
	}
	call.hasTimedOut = true
	c.config.log().Error("holdfast: the handler timed out", append(c.describe(call), "timeout", c.options.Timeout)...)
	c.settleAll(call, retry("Timeout: "+c.timeoutErr.Reason))
	c.dispatchSoon()
}

// abandonCalls cancels all calls, requeues their messages and stops waiting for them.
func (c *consumer) abandonCalls(cause error) {
	for call := range c.calls {
		call.cancel(cause)
		c.settleAll(call, requeue)
	}
	clear(c.calls)
	c.closeIfDrained()
}

// decide applies the application's settlement to those deliveries for which it has not chosen one before. It returns
// false if that settles nothing.
//
// An ack with outputs also lists the revoked deliveries, because the outputs may depend on them. The server then
// rejects the whole request.
func (c *consumer) decide(deliveries []*delivery, how settlement) (hasSettled bool) {
	undecided := slices.DeleteFunc(slices.Clone(deliveries), func(d *delivery) bool { return d.isDecided })
	if how.Ack == 1 {
		how = ackAll(undecided)
	}
	for _, d := range undecided {
		d.isDecided = true
		hasSettled = c.settle(d, how) || hasSettled
	}
	return hasSettled
}

func (c *consumer) settleAll(call *call, how settlement) {
	for _, d := range call.deliveries {
		c.settle(d, how)
	}
}

// settle returns false if the delivery has already been settled, revoked or withdrawn.
func (c *consumer) settle(d *delivery, how settlement) bool {
	if d.call == nil {
		return false
	}
	c.session.settle(d, how)
	if how.Hold {
		c.returnWaiting()
	}
	c.detach(d)
	return !d.isWithdrawn
}

func (c *consumer) detach(d *delivery) {
	call := d.call
	d.call = nil
	call.unsettled--
	c.unsettled--
	c.session.update()
	c.releaseIfFinished(call)
}

func (c *consumer) releaseIfFinished(call *call) {
	if !call.hasReturned || call.unsettled > 0 {
		return
	}
	call.stopWatching()
	call.cancel(nil)
	delete(c.calls, call)
	c.isOverrun = false
	c.dispatchSoon()
	c.session.update()
	c.closeIfDrained()
}
