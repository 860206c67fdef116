package holdfast

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestADialWaitsForItsTurnAndSeesOnlySuccessfulLoginsAsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		limit := newDialLimit()
		turns := make([]dialTurn, maxDials+2)
		for i := range turns {
			turns[i].limit = limit
			go turns[i].begin(ctx)
			synctest.Wait()
		}
		next, last := &turns[maxDials], &turns[maxDials+1]
		if !next.isQueued.Load() {
			t.Fatal("a dial has exceeded the limit")
		}
		turns[0].end(false)
		synctest.Wait()
		if !next.hasTurn || !last.isQueued.Load() || !last.progressAt().IsZero() {
			t.Fatal("a failed login must pass its turn to the next dial, without progress")
		}
		turns[1].end(true)
		synctest.Wait()
		if !last.hasTurn || last.progressAt().IsZero() {
			t.Fatal("a successful login must count as progress for the dial behind it")
		}
	})
}
