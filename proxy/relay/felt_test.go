package relay_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/proxy/relay"
)

// TestWhatClientsFelt checks that Felt counts commands that waited for a master, but not blocking
// commands.
func TestWhatClientsFelt(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	writer, popper := r.client(), r.client()
	writer.Want("SET n 0", "+OK")
	popper.Send("BLPOP l 0")
	r.awaitBlocked(r.master, 1)
	r.catchUp()
	r.Felt()
	var sent time.Time
	r.failOver(func() {
		sent = time.Now()
		writer.Send("INCR n", "INCR n", "RPUSH l a")
		r.catchUp()
		time.Sleep(6 * relay.SlowFrom)
	})
	writer.Gets(":1", ":2", ":1")
	took := time.Since(sent)
	popper.Gets("[l a]")
	if f := r.Felt(); f.Waited != 3 || f.Errors != 0 || f.Longest > took || f.Longest < relay.SlowFrom {
		t.Errorf("three commands waited for %s: %+v", took, f)
	}
	if f := r.Felt(); f != (relay.Felt{}) {
		t.Errorf("once more: %+v", f)
	}
}
