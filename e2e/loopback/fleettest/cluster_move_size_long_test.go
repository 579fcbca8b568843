//go:build long

package fleettest

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/keeper"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestClusterMoveSizesLong checks that a move that would cause a failover or evictions is refused
// during planning, before its first key, and in later batches.
func TestClusterMoveSizesLong(t *testing.T) {
	r := newMoveRig(t, "", 1000)
	for _, agent := range r.agents {
		r.must(agent.Stop()) // they would undo the settings
	}
	for _, s := range r.layout.Shards {
		r.must(r.client.Del(t.Context(), fleet.ProbeKey(s.Probe)).Err())
	}
	refused := func(err error, says string) {
		t.Helper()
		if !errors.Is(err, slotmove.ErrCannot) || !strings.Contains(err.Error(), says) {
			t.Fatalf("%v, want a refusal with %q", err, says)
		}
		r.closed()
		r.reachable()
	}
	refusedEarly := func(request *fleet.ClusterRequest, says string) {
		t.Helper()
		_, err := r.keeper(nil).Preflight(t.Context(), *request, time.Minute)
		refused(err, says)
		if refused(r.job(t.Context(), request, nil), says); request.Progress.Slots > 0 {
			t.Fatalf("slots have moved: %+v", request.Progress)
		}
		later := *request
		later.Progress.Keys = 1 // only the check of each batch is left
		refused(r.job(t.Context(), &later, nil), says)
	}

	t.Log("a collection that is too large")
	request, _, _ := r.next(200)
	slots := request.Moves[0].Slots
	big, noise := moveKeys("big-", slots.Without(slots.Lowest(199)), 1)[0], strings.Repeat(rand.Text(), 1<<16)
	for i := range 50 {
		r.must(r.client.HSet(t.Context(), big, fmt.Sprint(i), noise).Err())
	}
	refusedEarly(request, `"`+big+`"`)
	r.must(r.client.Del(t.Context(), big).Err())
	r.finish(request, nil)

	t.Log("a target that is slower than expected")
	request, _, to := r.next(1)
	big = moveKeys("slow-", request.Moves[0].Slots, 1)[0]
	r.put(map[string]string{big: noise})
	hook, _ := moveAt(keeper.LabelSlotKeys, effect.Before, func() error { return r.say(to.Myself, "CLIENT", "PAUSE", 2000, "WRITE").Err() })
	refused(r.job(t.Context(), request, hook), slotmove.ErrTimeout.Error()+`: key "`+big+`"`)
	r.finish(request, nil)

	t.Log("a target that would evict")
	request, _, to = r.next(1000)
	values := map[string]string{}
	for _, key := range moveKeys("cached-", request.Moves[0].Slots, 500) {
		values[key] = noise[:10_000]
	}
	r.put(values)
	in, err := r.At(to.Self().Addr).Observe(t.Context())
	r.must(err)
	r.must(r.say(to.Myself, "CONFIG", "SET", "maxmemory", in.UsedMemory+3<<20, "maxmemory-policy", "allkeys-lru").Err())
	refusedEarly(request, "--allow-eviction")
	request.AllowEviction = true
	if r.jobs(request, nil); request.Progress.Evicted == 0 {
		t.Errorf("no evictions were counted: %+v", request.Progress)
	}
}
