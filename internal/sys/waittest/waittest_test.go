package waittest

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoll(t *testing.T) {
	for name, tc := range map[string]struct {
		ready, cancelled, returns time.Duration
		want                      error
	}{
		"ready at once":      {0, time.Hour, 0, nil},
		"ready at the limit": {Limit, time.Hour, Limit, nil},
		"never ready":        {time.Hour, time.Hour, Limit, io.EOF},
		"cancelled":          {time.Hour, time.Second, time.Second, io.EOF},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tc.cancelled)
			defer cancel()
			began := time.Now()
			err := Poll(ctx, Limit, func() error {
				if time.Since(began) < tc.ready {
					return io.EOF
				}
				return nil
			})
			if took := time.Since(began).Round(time.Second); !errors.Is(err, tc.want) || took != tc.returns {
				t.Errorf("%s: got %v after %v, want %v after %v", name, err, took, tc.want, tc.returns)
			}
		})
	}
}
