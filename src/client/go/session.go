package holdfast

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	resumeTimeout   = 5 * time.Second
	maxPingInterval = 5 * time.Second
	maxRequestBytes = 6<<20 + 64<<10 // The server closes the connection at a longer request.
)

// A delivery is a message in flight. It stays in flight until the server confirms its settlement or revokes it.
type delivery struct {
	frame      *frame
	deliveries int         // the highest delivery count that the server has sent for the message
	settlement *settlement // nil until the delivery is settled
	order      uint64      // the position of the settlement among all settlements of the session
	duplicate  *frame      // a delivery of the same message that arrived after the settlement was sent
	call       *call       // set while a handler is responsible for the delivery

	outputs   []json.RawMessage // the messages that are published with the ack
	isDecided bool              // the application has chosen a settlement, even if it came too late
	// The job was replaced or cancelled, and counts as running until the delivery is settled.
	isWithdrawn bool
}

// isNewAttempt reports whether f is a redelivery that the nack of d has caused. Otherwise the server has only resent d
// after a resume.
func (d *delivery) isNewAttempt(f *frame) bool {
	how := d.settlement
	return how != nil && how.Ack == 0 && (how.Unseen || how.Snooze != nil || f.Deliveries > d.deliveries)
}

// A sessionOwner decides which handler runs when. Its methods are called with the session's lock held.
type sessionOwner interface {
	capacity() int
	onDelivery(*delivery)
	// onRevocation is called for an unsettled delivery, which must not be settled afterwards.
	onRevocation(*delivery, *Error)
	// onWithdrawal is called for an unsettled delivery whose job was withdrawn. It must still be settled.
	onWithdrawal(*delivery, *Error)
}

// A session is the protocol side of a consumer. It tracks the in-flight messages, sends their settlements (acks and
// nacks) and the capacity (the limit of in-flight messages), and resumes after a lost connection. After a resume, the
// server replays all in-flight messages. The session filters out these duplicates, and then resends the settlements
// that are still unconfirmed.
//
// All methods require the lock, which also protects the owner.
type session struct {
	config *config
	queue  string
	owner  sessionOwner
	stop   context.CancelCauseFunc // ends the reconnection loop

	sync.Mutex
	conn        *connection // set from the login until the logout or the disconnection
	id          string      // the session that the next login resumes
	hasReceived bool
	refusedAt   time.Time // the time at which the server first refused to resume the session
	inFlight    map[string]*delivery
	unsent      []*delivery // the deliveries whose settlements the next flush sends
	acks        []*delivery // during a flush, the consecutive acks that will share a batch
	holds       []*delivery // the deliveries whose snoozes hold the queue and may be unconfirmed
	lastOrder   uint64      // the value of delivery.order for the latest settlement
	offered     int         // the capacity that was last sent to the server
	resendsLeft int         // the number of deliveries after which the server has resent all in-flight messages
	// The entries of inFlight from before the resume that the server has not resent yet.
	notResent map[string]*delivery
	// The number of replies that the logout must wait for, because they can require another request.
	repliesBeforeLogout int
	// True while the server resends the in-flight messages after a resume. Settlements wait, because the resent
	// messages show which earlier settlements took effect.
	isCatchingUp     bool
	isFlushScheduled bool
	isClosing        bool
	awaitsReply      bool // true during a login or a logout, when the session may have unknown messages in flight
	isLoggingOut     bool // only the reply to the logout confirms that the acks have reached the disks
	closeTimer       *time.Timer
}

func newSession(config *config, queue string, owner sessionOwner, stop context.CancelCauseFunc) *session {
	return &session{
		config: config, queue: queue, owner: owner, stop: stop,
		inFlight: map[string]*delivery{},
	}
}

// after runs the action with the lock held. The action can still run after a call of the timer's Stop method.
func (s *session) after(delay time.Duration, action func()) *time.Timer {
	return time.AfterFunc(delay, func() {
		s.Lock()
		defer s.Unlock()
		action()
	})
}

func (s *session) settle(d *delivery, how settlement) {
	how.ID = d.frame.ID
	s.lastOrder++
	d.settlement, d.order = &how, s.lastOrder
	s.unsent = append(s.unsent, d)
	if how.Hold {
		s.holds = append(s.holds, d)
	}
	s.update()
}

// isHolding reports whether the server has yet to confirm a hold. After that, it sends nothing until the hold ends.
func (s *session) isHolding() bool {
	s.holds = slices.DeleteFunc(s.holds, func(d *delivery) bool { return s.inFlight[d.frame.ID] != d })
	return len(s.holds) > 0
}

// update sends the settlements and the owner's capacity soon. The delay combines changes, so a capacity that falls and
// rises again needs no request.
func (s *session) update() {
	if s.isFlushScheduled {
		return
	}
	s.isFlushScheduled = true
	go func() {
		s.Lock()
		defer s.Unlock()
		s.isFlushScheduled = false
		s.flush()
	}()
}

// close sends the remaining settlements and logs out, within CloseTimeout. The owner's capacity must be 0.
func (s *session) close() {
	s.isClosing = true
	s.closeTimer = s.after(s.config.CloseTimeout, func() {
		if count := len(s.inFlight); count > 0 {
			s.stop(errorf(CodeTimeout, "queue %q: %d unconfirmed messages may be delivered again", s.queue, count))
		} else if s.isLoggingOut {
			s.stop(errorf(CodeTimeout, "queue %q: the latest unconfirmed messages may be delivered again", s.queue))
		} else {
			s.stop(errStopped)
		}
	})
	s.update()
}

func (s *session) login() fields {
	s.awaitsReply = true
	s.offered = s.owner.capacity()
	login := fields{"role": "subscriber", "capacity": s.offered, "unconfirmedacks": true, "settleswithdrawn": true}
	if s.id != "" {
		login["sessionid"], login["replay"] = s.id, true
	}
	return login
}

func (s *session) loggedIn(conn *connection, reply *frame) {
	isResumed := s.id != ""
	s.awaitsReply = false
	s.conn, s.id, s.hasReceived, s.refusedAt = conn, reply.SessionID, isResumed, time.Time{}
	s.repliesBeforeLogout = 0
	conn.onPush = func(f *frame) {
		switch {
		case f.isDelivery:
			s.onDelivery(f)
			s.countResent(f)
		case f.Withdrawn:
			s.onWithdrawal(f)
		default:
			s.onRevocation(f)
		}
	}
	timeout := time.Duration(reply.Settings.ConsumerTimeoutSecs) * time.Second
	go conn.every(min(orDefault(timeout/3, maxPingInterval), maxPingInterval), func() { go conn.ping() })
	// After a resume, the server resends the in-flight messages before it replies to a capacity request. That reply
	// therefore marks the end of the resent messages.
	if s.isCatchingUp = isResumed; isResumed {
		s.sendCapacity(s.owner.capacity(), s.onCaughtUp)
	}
	s.resendsLeft = 0
	if reply.Resent != nil {
		s.resendsLeft, s.notResent = *reply.Resent, maps.Clone(s.inFlight)
		s.revokeNotResent()
	}
	s.update()
}

func (s *session) lost(err *Error) {
	s.conn, s.awaitsReply, s.isLoggingOut = nil, false, false
	if err.Code == codeCannotResume {
		// The server may not have noticed yet that the old connection is closed, so the resume is retried for a while.
		// The server does not save a session that never received a message, so such a session is abandoned at once.
		s.refusedAt = orDefault(s.refusedAt, time.Now())
		if !s.hasReceived || time.Since(s.refusedAt) > resumeTimeout {
			s.abandon()
		}
	}
	s.flush()
}

func (s *session) onDelivery(f *frame) {
	if s.conn == nil {
		return // The logout has been sent, so the server will requeue this message.
	}
	s.hasReceived = true
	if known := s.inFlight[f.ID]; known != nil && !known.isNewAttempt(f) {
		known.duplicate, known.deliveries = f, f.Deliveries
		return
	}
	d := &delivery{frame: f, deliveries: f.Deliveries}
	s.inFlight[f.ID] = d
	s.owner.onDelivery(d)
}

// onWithdrawal passes a withdrawn job to the owner, or releases it if it never arrived. The server repeats this notice.
func (s *session) onWithdrawal(f *frame) {
	d := s.inFlight[f.ID]
	if d == nil {
		if s.conn != nil {
			s.conn.request(encode(fields{"id": f.ID, "ack": 0, "unseen": true}), func(*frame) {})
		}
		return
	}
	d.duplicate = nil
	if d.settlement == nil && !d.isWithdrawn {
		d.isWithdrawn = true
		s.owner.onWithdrawal(d, s.reportRevocation(d, "its job was replaced or cancelled"))
	}
	if s.notResent[f.ID] != nil {
		s.countResent(f)
	}
}

func (s *session) onRevocation(f *frame) {
	d := s.inFlight[f.ID]
	if d == nil {
		return
	}
	cause := "it was deleted or dead-lettered"
	if f.TimedOut {
		cause = "the queue's ack-timeout-secs has passed"
	}
	s.revokeBecause(d, cause)
}

func (s *session) revokeBecause(d *delivery, cause string) {
	s.revoke(d, s.reportRevocation(d, cause))
}

func (s *session) reportRevocation(d *delivery, cause string) *Error {
	s.config.log().Warn("holdfast: the server revoked a message", "queue", s.queue, "id", d.frame.ID, "cause", cause)
	return errorf(CodeRevoked, "the server revoked the message, because %s", cause)
}

func (s *session) countResent(f *frame) {
	if s.resendsLeft > 0 {
		s.resendsLeft--
		delete(s.notResent, f.ID)
		s.revokeNotResent()
	}
}

// revokeNotResent does nothing until the server has resent its messages. It then revokes the unsettled messages that
// the server took back while there was no connection to report that on.
func (s *session) revokeNotResent() {
	if s.resendsLeft > 0 {
		return
	}
	for id, d := range s.notResent {
		if s.inFlight[id] == d && d.settlement == nil {
			s.revokeBecause(d, "its delivery ended while the consumer was reconnecting")
		}
	}
	s.notResent = nil
}

func (s *session) onCaughtUp(*frame) {
	s.isCatchingUp, s.unsent = false, nil
	for _, d := range s.inFlight {
		if d.settlement != nil {
			s.unsent = append(s.unsent, d)
		}
	}
	// A map has no order, but the order of the settlements determines the order in which their outputs are published.
	slices.SortFunc(s.unsent, func(a, b *delivery) int { return cmp.Compare(a.order, b.order) })
}

// onSettled handles the reply to a settlement. err is nil after a success.
func (s *session) onSettled(conn *connection, d *delivery, err *Error) {
	switch {
	case s.inFlight[d.frame.ID] != d:
	case err != nil && err.Code == codeCannotBeDeadLetter:
		s.settle(d, ack)
	case err != nil && err.Code != codeNotInFlight:
		conn.end(err)
	default:
		delete(s.inFlight, d.frame.ID)
		// codeNotInFlight means that the settlement had no effect. A delivery that arrived while the settlement was
		// pending is then a new attempt, and needs a handler.
		if err != nil && d.duplicate != nil {
			s.onDelivery(d.duplicate)
		}
	}
}

// onTransactionReply handles the reply to an "ack and publish" request. A rejected request leaves its messages in
// flight, so they are retried as after a failed handler.
func (s *session) onTransactionReply(t *transaction, reply *frame) {
	// codeDeliveryEnded follows a revocation, or the repetition of a request that has succeeded.
	if reply.Code != 0 && reply.Code != codeDeliveryEnded {
		s.config.log().Error("holdfast: ack and publish failed, so the message will be retried",
			"queue", s.queue, "id", t.deliveries[0].frame.ID, "error", reply.err())
	}
	for _, d := range t.deliveries {
		switch {
		case s.inFlight[d.frame.ID] != d || d.settlement == nil || d.settlement.transaction != t:
		case reply.Code == 0:
			delete(s.inFlight, d.frame.ID)
		default:
			s.settle(d, retry(fmt.Sprintf("ack and publish failed with code %d: %s", reply.Code, reply.Reason)))
		}
	}
}

// abandon gives up the saved session. The server delivers its messages again, possibly to another consumer.
func (s *session) abandon() {
	err := errorf(CodeRevoked, "the session was lost")
	if s.hasReceived {
		s.config.log().Warn("holdfast: the session was lost", "queue", s.queue, "in_flight", len(s.inFlight))
	}
	s.config.emit(Event{Type: SessionLost, Queue: s.queue, Err: err})
	s.id = ""
	for _, d := range s.inFlight {
		s.revoke(d, err)
	}
}

func (s *session) revoke(d *delivery, err *Error) {
	delete(s.inFlight, d.frame.ID)
	if d.settlement == nil {
		s.owner.onRevocation(d, err)
	}
}

func (s *session) flush() {
	if s.conn == nil {
		if s.isClosing && len(s.inFlight) == 0 && !s.awaitsReply {
			s.stop(errStopped)
		}
		return
	}
	// A lower capacity is sent before the settlements, and a higher capacity after them. In the other order, the server
	// could deliver a message for which the consumer has no free slot.
	capacity := s.owner.capacity()
	if capacity < s.offered {
		s.sendCapacity(capacity, func(*frame) {})
	}
	if s.isCatchingUp {
		return
	}
	for _, d := range s.unsent {
		s.sendSettlement(d)
	}
	s.sendAcks()
	s.unsent = nil
	if capacity > s.offered {
		s.sendCapacity(capacity, func(*frame) {})
	}
	if s.isClosing && s.repliesBeforeLogout == 0 {
		s.conn.request(encode(fields{"logout": true}), func(*frame) { s.stop(errStopped) })
		s.conn, s.awaitsReply, s.isLoggingOut = nil, true, true
	}
}

func (s *session) sendCapacity(capacity int, onReply func(*frame)) {
	s.offered = capacity
	s.requestBeforeLogout(encode(fields{"capacity": capacity}), onReply)
}

func (s *session) sendSettlement(d *delivery) {
	if s.inFlight[d.frame.ID] != d {
		return
	}
	d.duplicate = nil
	if d.settlement.Ack == 1 && d.settlement.transaction == nil {
		if s.acks = append(s.acks, d); len(s.acks) == maxBatchEntries {
			s.sendAcks()
		}
		return
	}
	s.sendAcks() // The settlements reach the server in the order in which they were made.
	if t := d.settlement.transaction; t != nil {
		s.sendTransaction(t)
		return
	}
	conn := s.conn
	holds := d.settlement.Hold
	onReply := func(reply *frame) {
		if holds && reply.Code == 0 && !reply.Held {
			s.config.log().Error("holdfast: a message was snoozed, but its queue was not held: "+
				"upgrade all nodes, and raise the format version", "queue", s.queue, "id", d.frame.ID)
		}
		s.onSettled(conn, d, reply.err())
	}
	// A message of durability 0 cannot become a dead letter, so its rejection fails and is replaced by an ack.
	if d.settlement.isRejection() {
		s.requestBeforeLogout(encode(d.settlement), onReply)
	} else {
		conn.request(encode(d.settlement), onReply)
	}
}

func (s *session) sendAcks() {
	if conn, acks := s.conn, s.acks; len(acks) > 0 {
		s.acks = nil
		conn.requestBatch(encodeAcks(acks), len(acks), func(i int, o outcome) { s.onSettled(conn, acks[i], o.err) })
	}
}

// sendTransaction sends the request at most once on each connection. Repeating it after a resume is safe: if it has
// already taken effect, its messages are no longer in flight, and the server publishes nothing.
func (s *session) sendTransaction(t *transaction) {
	if t.sentOn == s.conn {
		return
	}
	t.sentOn = s.conn
	if len(t.request) <= maxRequestBytes {
		s.requestBeforeLogout(t.request, func(reply *frame) { s.onTransactionReply(t, reply) })
		return
	}
	reason := fmt.Sprintf("the request has %d bytes, but the limit is %d", len(t.request), maxRequestBytes)
	// The failure changes the settlements, so it waits until the flush has visited all deliveries of the request.
	s.after(0, func() { s.onTransactionReply(t, &frame{Code: codeTransactionSize, Reason: reason}) })
}

// requestBeforeLogout sends a request whose reply must arrive before the logout is sent.
func (s *session) requestBeforeLogout(request []byte, onReply func(*frame)) {
	s.repliesBeforeLogout++
	s.conn.request(request, func(reply *frame) {
		s.repliesBeforeLogout--
		onReply(reply)
		s.update()
	})
}
