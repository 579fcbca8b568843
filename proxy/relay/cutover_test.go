package relay_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// awaitPipelines begins a cutover's wait. The channel is closed at its end.
func (r *rig) awaitPipelines(t *testing.T) <-chan struct{} {
	ended := make(chan struct{})
	r.HoldPipelines(true)
	go func() { r.AwaitPipelines(t.Context()); close(ended) }()
	t.Cleanup(func() { <-ended })
	return ended
}

func closedWithin(c <-chan struct{}, d time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(d):
		return false
	}
}

// TestPipelineInChunks imitates redis-py, which sends a pipeline in chunks that end between two commands.
func TestPipelineInChunks(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{Wait: 2 * waittest.Limit})
	c := r.client()
	c.Want("SET k v", "+OK")
	r.master.Do("CLIENT", "PAUSE", waittest.Limit.Milliseconds(), "WRITE")
	c.Send("SET k " + strings.Repeat("v", 6000))
	r.awaitBlocked(r.master, 1)
	ended := r.awaitPipelines(t)
	if closedWithin(ended, 200*time.Millisecond) {
		t.Fatal("the wait ended after the first chunk")
	}
	c.Send(slices.Repeat([]string{"SET k v"}, 3)...)
	r.catchUp()
	r.master.Do("CLIENT", "UNPAUSE")
	c.Gets(slices.Repeat([]string{"+OK"}, 4)...)
	if !closedWithin(ended, waittest.Limit) {
		t.Error("the wait did not end with the pipeline")
	}
}

func TestMultiplexingClientDoesNotDelayACutover(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{Wait: 2 * waittest.Limit})
	c := r.client()
	r.master.Do("CLIENT", "PAUSE", waittest.Limit.Milliseconds(), "WRITE")
	c.Send("INCR n")
	r.awaitBlocked(r.master, 1)
	if !closedWithin(r.awaitPipelines(t), waittest.Limit/2) {
		t.Error("an unanswered command counts as a pipeline")
	}
}

func TestReadPortDoesNotWaitForPipelines(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	writer := r.client()
	r.HoldPipelines(true)
	r.catchUp()
	writer.Send("SET k v")
	r.catchUp()
	proxytest.LogIn(t, r.Reads).Want("GET k", "nil")
	r.HoldPipelines(false)
	writer.Gets("+OK")
}

func TestEndlessPipelineDelaysACutoverByWait(t *testing.T) {
	t.Parallel()
	const wait = time.Second
	r := newRig(t, relay.Limits{Wait: wait})
	c := r.client()
	errtest.Value(c.Write([]byte("INCR n\r\nINCR")))
	c.Gets(":1")
	began := time.Now()
	if !closedWithin(r.awaitPipelines(t), waittest.Limit) || time.Since(began) < wait {
		t.Errorf("the wait took %s", time.Since(began))
	}
}
