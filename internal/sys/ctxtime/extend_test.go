package ctxtime

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestIdleTimeoutCountsFromTheLastActivity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		active := time.Now().Add(50 * time.Second)
		ctx, cancel := WithIdleTimeout(t.Context(), time.Minute, func(context.Context) time.Time { return active })
		defer cancel()
		derived, stop := context.WithCancel(ctx)
		defer stop()
		<-derived.Done()
		if time.Since(active) != time.Minute || !errors.Is(derived.Err(), context.DeadlineExceeded) {
			t.Errorf("after %s without activity: %v", time.Since(active), derived.Err())
		}
	})
}
