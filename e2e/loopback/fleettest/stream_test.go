//go:build integration || long

package fleettest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// streamsIn is the replication delay allowed, excluding stalls of the test. A stream that has not
// started takes up to a second.
const streamsIn = 100 * time.Millisecond

// TestFirstWriteAfterVerified checks that the first write after verification is replicated
// immediately, following the full sync of a new group or a wiped replica.
//
//suite:engines
func TestFirstWriteAfterVerified(t *testing.T) {
	t.Parallel()
	for round := range 4 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			f := bring(t, 3, nil)
			master := f.master(t)
			arrives(t, f, master, "first")
			wipe(t, f, others(master)[0])
			f.WaitFor(servingIn, "the loss in the verdict", func(a fleet.Assessment) bool { return failing(a) != "" })
			f.WaitServing(servingIn)
			arrives(t, f, master, "again")
		})
	}
}

// arrives checks that a write reaches each replica within streamsIn.
func arrives(t *testing.T, f *Fleet, master int, key string) {
	t.Helper()
	Must(t, f.client(t, master).Set(t.Context(), key, "x", 0).Err())
	for _, i := range others(master) {
		c, elapsed := f.client(t, i), stopwatch(5*time.Millisecond)
		for ; ; time.Sleep(time.Millisecond) {
			err := c.Get(t.Context(), key).Err()
			if !errors.Is(err, goredis.Nil) {
				Must(t, err)
				break
			}
			if took := elapsed(); took > streamsIn {
				t.Fatalf("%s has no %q %s after it was written", node(i), key, took)
			}
		}
	}
}
