package holdfast

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"net/url"
	"sync"
	"time"
)

const (
	minBackoff      = 100 * time.Millisecond
	maxBackoff      = 3 * time.Second
	stableAfter     = 5 * time.Second
	warningInterval = time.Minute
	// The delay after a refused resume. It is short, because the refusal shows that the node is up.
	resumeBackoff = 500 * time.Millisecond
	// A node that is catching up may not know a queue yet, and one node may have a wrong certificate. These errors are
	// therefore permanent only after several attempts have reported them.
	minReports = 3
)

// errStopped is the cause with which a role cancels its context when it has finished normally.
var errStopped = errors.New("stopped")

// A target is the queue or topic of a connection. The zero value stands for the control connection.
type target struct{ kind, name string }

func (t target) String() string {
	if t.kind == "" {
		return "control connection"
	}
	return fmt.Sprintf("%s %q", t.kind, t.name)
}

func (t target) path() string {
	if t.kind == "" {
		return "/$control"
	}
	if t.kind == "topic" {
		return "/topics/" + url.PathEscape(t.name)
	}
	return "/" + url.PathEscape(t.name)
}

// address returns the name by which a request refers to the queue or topic.
func (t target) address() string {
	if t.kind == "topic" {
		return "topics/" + t.name
	}
	return t.name
}

// check rejects an empty name, for which the server would select its default queue.
func (t target) check() error {
	if t.name == "" {
		return errorf(CodeInvalid, "the name of a %s must not be empty", t.kind)
	}
	return nil
}

// A role is the user of a connection: a publisher, a consumer session or a control connection. All its methods except Lock
// and Unlock are called with its lock held.
type role interface {
	sync.Locker
	// login returns the role's fields of the login request.
	login() fields
	loggedIn(conn *connection, reply *frame)
	// lost is called after each connection and each failed attempt.
	lost(err *Error)
}

// A reconnector opens a new connection whenever the previous one ends. Only the goroutine in maintain uses it.
type reconnector struct {
	*config
	target         target
	role           role
	turn           *dialTurn
	cancel         context.CancelCauseFunc
	outageTimer    *time.Timer
	attempt        int // selects the address
	missingReports int
	certReports    int
	warnedAt       time.Time
	isOutageLogged bool

	hasDialTimedOut bool
	isPatient       bool
}

// maintain keeps a logged-in connection for the role, and reconnects with exponential backoff. It returns after a
// permanent error, after OutageTimeout, or when ctx ends. The result is nil if the cause of ctx is errStopped.
func (c *config) maintain(ctx context.Context, to target, role role, turn *dialTurn) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(errStopped)
	r := &reconnector{config: c, target: to, role: role, turn: turn, cancel: cancel}
	defer r.stopOutageTimer()
	lastReason := "no response"
	backoff := minBackoff
	for isFirst := true; ctx.Err() == nil; isFirst = false {
		r.startOutageTimer()
		turn.begin(ctx)
		if isFirst {
			r.attempt = int(c.firstAttempt.Load()) // A dead node must not delay every new connection.
		}
		rounds, index := r.attempt/len(c.urls), r.attempt%len(c.urls)
		address, began := c.urls[index]+to.path(), time.Now()
		replies, err := r.serve(ctx, address, rounds+index)
		turn.end(false)
		if ctx.Err() == nil {
			lastReason = err.Reason
		}
		if r.isPermanent(err) {
			cancel(r.explain(err))
		}
		role.Lock()
		role.lost(err)
		role.Unlock()
		if err.Code == CodeQuotaConnections {
			c.onConnectionQuota()
		}
		if ctx.Err() != nil {
			break
		}
		wasStable := replies > 0 && time.Since(began) > stableAfter
		r.reportDisconnection(address, err, wasStable)
		if wasStable || replies > 1 {
			backoff = minBackoff
		}
		if err.Code == codeCannotResume {
			backoff = min(backoff, resumeBackoff)
		} else {
			r.attempt++ // After a refused resume this node is up, whereas the next may be the silent one.
		}
		r.startOutageTimer()
		sleep(ctx, backoff/2+time.Duration(rand.Int63n(int64(backoff/2))))
		backoff = min(2*backoff, maxBackoff)
	}
	return stopError(ctx, to, lastReason)
}

// stopError returns the error for the end of ctx, which is nil if the cause is errStopped.
func stopError(ctx context.Context, to target, lastReason string) error {
	cause := context.Cause(ctx)
	if cause == errStopped {
		return nil
	} else if err, ok := cause.(*Error); ok {
		return err
	}
	return errorf(CodeTimeout, "%s: %w: %s", to, cause, lastReason)
}

// serve opens a connection, logs in and dispatches frames until the connection ends.
func (r *reconnector) serve(ctx context.Context, address string, rotation int) (replies int, _ *Error) {
	conn, err := r.dial(ctx, address, rotation)
	if err != nil {
		return 0, err
	}
	r.role.Lock()
	login := r.role.login()
	login["username"], login["password"], login["clientname"], login["clientlibrary"] = r.keyID, r.secret, r.Name, library
	if r.target.kind != "" {
		login["queuetype"], login["extended"], login["batch"] = "distribute", true, true
	}
	conn.request(encode(login), func(reply *frame) {
		if reply.Code != 0 {
			conn.end(reply.err())
			return
		}
		if r.target.kind != "" && !reply.Batch {
			conn.end(errorf(CodeInvalid, "%s does not support batches", address))
			return
		}
		r.turn.end(true)
		r.reportLogin(address)
		r.role.loggedIn(conn, reply)
	})
	r.role.Unlock()
	err = conn.read()
	// If a connection is left early before it has served a request, the network may just be slow.
	r.isPatient = conn.replies <= 1 && (r.isPatient || conn.wasLeftEarly.Load())
	return conn.replies, err
}

func (r *reconnector) startOutageTimer() {
	if r.outageTimer == nil && r.OutageTimeout > 0 && r.target.kind != "" {
		r.outageTimer = time.AfterFunc(r.OutageTimeout, func() {
			r.cancel(fmt.Errorf("no connection for %s", r.OutageTimeout))
		})
	}
}

func (r *reconnector) stopOutageTimer() {
	if r.outageTimer != nil {
		r.outageTimer.Stop()
		r.outageTimer = nil
	}
}

// isPermanent reports whether a new connection cannot succeed after this error.
func (r *reconnector) isPermanent(err *Error) bool {
	switch err.Code {
	case CodeConnection, CodeTooLarge, codeCannotResume, codeClientLimit, CodeQuotaConnections:
		return false
	case CodeCertificate:
		r.certReports++
		// A certificate that was valid earlier is probably being renewed.
		return !r.hasLoggedIn.Load() && r.certReports >= max(minReports, len(r.urls))
	case CodeNoSuchQueue:
		r.missingReports++
		return r.missingReports >= max(minReports, len(r.urls))
	}
	return !isTransient(err.Code)
}

// explain adds context, such as the name of the queue or access key, and a remedy to a permanent error.
func (r *reconnector) explain(err *Error) *Error {
	switch {
	case err.Code == CodeWrongLogin:
		return errorf(err.Code, "the access key %q is unknown or has expired, or its secret is wrong", r.keyID)
	case err.Code == CodeNotPermitted:
		return errorf(err.Code, "%s: the access key %q lacks a permission: %s", r.target, r.keyID, err.Reason)
	case err.Code == CodeNoSuchQueue && r.target.kind != "":
		method := map[string]string{"queue": "DeclareQueue", "topic": "DeclareTopic"}[r.target.kind]
		return errorf(err.Code, "the %s does not exist: call Client.%s or run holdfastctl %s declare %s",
			r.target, method, r.target.kind, r.target.name)
	}
	return errorf(err.Code, "%s: %s", r.target, err.Reason)
}

func (r *reconnector) reportLogin(address string) {
	r.stopOutageTimer()
	r.missingReports = 0
	r.hasLoggedIn.Store(true)
	if r.isOutageLogged {
		r.log().Info("holdfast: connected", "url", address)
	}
	r.isOutageLogged = false
	if r.target.kind != "" {
		r.firstAttempt.Store(int64(r.attempt))
		r.emit(Event{Connected, r.target.name, address, nil})
	}
}

// reportDisconnection reports every failure to the listener, but logs only the start of an outage and then one failure
// per minute.
func (r *reconnector) reportDisconnection(address string, err *Error, wasStable bool) {
	r.emit(Event{Disconnected, r.target.name, address, err})
	if err.Code == CodeNoSuchQueue || (!wasStable && time.Since(r.warnedAt) < warningInterval) {
		return
	}
	r.warnedAt, r.isOutageLogged = time.Now(), true
	r.log().Warn("holdfast: the connection failed; reconnecting", "url", address, "error", err)
}

func sleep(ctx context.Context, duration time.Duration) {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}
