package holdfast

import (
	"context"
	"sync/atomic"
	"time"
)

// Thousands of simultaneous TLS handshakes would each exceed their timeout, and be repeated without end.
const maxDials = 32

// A dialLimit gives out turns in order. A turn lasts from the start of a connection until its login has succeeded or
// failed.
type dialLimit struct {
	turns      chan struct{}             // has one element for each current turn
	loggedInAt atomic.Pointer[time.Time] // the time of the last successful login
}

func newDialLimit() *dialLimit { return &dialLimit{turns: make(chan struct{}, maxDials)} }

// A dialTurn takes the turns of one reconnector. Without a limit, it never waits. Any goroutine may call progressAt.
type dialTurn struct {
	limit      *dialLimit
	hasTurn    bool
	isQueued   atomic.Bool
	dequeuedAt atomic.Pointer[time.Time] // the limit's loggedInAt when isQueued was last cleared
}

// begin waits for a turn, or until ctx ends.
func (d *dialTurn) begin(ctx context.Context) {
	if d.limit == nil {
		return
	}
	mustWait := len(d.limit.turns) == maxDials
	d.isQueued.Store(mustWait)
	select {
	case d.limit.turns <- struct{}{}:
		d.hasTurn = true
	case <-ctx.Done():
	}
	if mustWait {
		d.dequeuedAt.Store(d.limit.loggedInAt.Load())
	}
	d.isQueued.Store(false)
}

// end ends the current turn, if there is one.
func (d *dialTurn) end(hasLoggedIn bool) {
	if !d.hasTurn {
		return
	}
	if hasLoggedIn {
		d.limit.loggedInAt.Store(new(time.Now()))
	}
	d.hasTurn = false
	<-d.limit.turns
}

// progressAt returns the time of the last successful login behind which the dialTurn has waited, or the zero time.
func (d *dialTurn) progressAt() time.Time {
	at := d.dequeuedAt.Load()
	if d.isQueued.Load() {
		at = d.limit.loggedInAt.Load()
	}
	if at == nil {
		return time.Time{}
	}
	return *at
}
