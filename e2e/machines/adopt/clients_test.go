//go:build e2e

package adopt

import (
	"slices"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
)

// moveWriter is a writer, with the number of errors that it may see in a move.
type moveWriter struct {
	*writetest.Writer
	name      string
	maxErrors int
}

type moveWriters []moveWriter

// anyErrors is the limit of a client whose errors redfleet cannot prevent.
const anyErrors = -1

// startClients starts writers with and without retries, and one through the load balancer, if any.
func (b built) startClients() (all moveWriters) {
	start := func(name string, c goredis.Cmdable, maxErrors int) {
		all = append(all, moveWriter{writetest.Start(b.t, writetest.Unique(), 20*time.Millisecond, writetest.Set(c)), name, maxErrors})
	}
	switchovers := 1
	if b.cluster {
		switchovers = len(b.Nodes) // one for each shard
	}
	start("with retries", b.application(), 0)
	start("without retries", b.clientWith(-1), switchovers)
	if b.balanced {
		c := goredis.NewClient(&goredis.Options{Addr: b.Nodes[0].Address.String() + ":6380", Password: password, Dialer: b.dial, MaxRetries: -1})
		b.t.Cleanup(func() { _ = c.Close() })
		start("behind HAProxy", c, anyErrors)
	}
	all.forgetFailures(b.t)
	return all
}

// forgetFailures waits until all writers succeed, and discards their errors so far.
func (all moveWriters) forgetFailures(t *testing.T) {
	for _, a := range all {
		a.WaitMoreWithin(t, time.Minute, 20)
		a.ForgetFailures()
	}
}

// stop checks each writer's errors, and returns the writes of all, in order.
func (all moveWriters) stop(t *testing.T) (total writetest.Result) {
	for _, a := range all {
		a.WaitMore(t, 20)
		result := a.Stop()
		if a.maxErrors != anyErrors && len(result.Failed) > a.maxErrors {
			t.Errorf("the client %s had %d errors, want at most %d: %v", a.name, len(result.Failed), a.maxErrors, result.Failed)
		}
		total.Acknowledged, total.Failed = append(total.Acknowledged, result.Acknowledged...), append(total.Failed, result.Failed...)
	}
	slices.SortFunc(total.Acknowledged, func(a, b writetest.Write) int { return a.At.Compare(b.At) })
	return total
}
