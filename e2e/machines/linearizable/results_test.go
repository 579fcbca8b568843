//go:build e2e

package linearizable

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/restartlog"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// totals are the results of all fleets.
type totals struct {
	mu sync.Mutex
	// violations counts the keys whose history was not shown to be linearizable.
	faults, operations, unknown, violations, lost int
	// pauses has the longest time without a successful write in each fault, including its recovery.
	pauses map[string][]time.Duration
	cuts   restartlog.Cuts
}

func (t *totals) addCuts(cuts restartlog.Cuts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cuts = append(t.cuts, cuts...)
}

func (t *totals) addFault(label string, pause time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.faults++
	t.pauses[label] = append(t.pauses[label], pause)
}

func (t *totals) addKey(k *key, result porcupine.CheckResult, lost int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.operations += len(k.history)
	t.unknown += k.unknown
	t.lost += lost
	if result != porcupine.Ok {
		t.violations++
	}
}

func (c *campaign) print() {
	for _, label := range slices.Sorted(maps.Keys(c.pauses)) {
		p := slices.Sorted(slices.Values(c.pauses[label]))
		fmt.Printf("resume %-32s faults=%-4d median_ms=%-6d worst_ms=%d\n", label, len(p), p[len(p)/2].Milliseconds(), p[len(p)-1].Milliseconds())
	}
	fmt.Println(c.cuts)
	fmt.Printf("linearizable faults=%d operations=%d violations=%d lost=%d unknown=%d seed=%d\n",
		c.faults, c.operations, c.violations, c.lost, c.unknown, c.seed)
}

// finish reads and checks every key that a fleet's clients have used. It also runs after a failure.
func (c *campaign) finish(ctx context.Context, s *site) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	c.addCuts(s.cuts)
	if s.t.Failed() {
		c.saveStates(ctx, s)
	}
	err := s.restorePower(ctx)
	conn := s.connectClient(s.proxyNodes()[0], writerTimeout)
	defer conn.Close()
	violated := false
	for _, k := range s.recorder.keys {
		final, lost := operation{client: "final", action: read}, 0
		if err == nil {
			err = waittest.Poll(ctx, recoveryLimit, func() error {
				final.unknown, final.reply = false, ""
				return final.send(ctx, conn, k, plain)
			})
		}
		if err == nil {
			k.history = append(k.history, final)
			lost = countLost(k.history)
		}
		result := linearize(k.history)
		if c.addKey(k, result, lost); result != porcupine.Ok || lost > 0 {
			violated = true
			c.saveHistory(s, k, fmt.Sprintf("checker=%s lost=%d", result, lost))
		}
	}
	if err != nil {
		s.t.Errorf("cannot read all keys, so the count of lost writes is incomplete: %v", err)
	}
	fellBack := slices.ContainsFunc(s.cuts, func(c restartlog.Cut) bool { return c.Hit == restartlog.Fallback })
	if violated || fellBack || s.t.Failed() {
		c.saveJournals(ctx, s)
	}
}

func (c *campaign) save(s *site, name, text string) {
	file := filepath.Join(c.dir, path.Base(s.t.Name())+"."+name)
	if err := errors.Join(os.MkdirAll(c.dir, 0o755), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		s.t.Error(err)
	}
}

func (c *campaign) saveHistory(s *site, k *key, verdict string) {
	s.t.Logf("%s: %s", k.name, verdict)
	var text strings.Builder
	fmt.Fprintln(&text, verdict)
	for _, o := range k.history {
		fmt.Fprintln(&text, o)
	}
	c.save(s, k.name+".history", text.String())
}

func (c *campaign) saveStates(ctx context.Context, s *site) {
	for _, n := range s.Nodes {
		note, _ := json.Marshal(s.server(ctx, n).Note) // cannot fail
		c.save(s, n.Name+".note", string(note)+"\n")
	}
}

func (c *campaign) saveJournals(ctx context.Context, s *site) {
	for _, n := range s.Nodes {
		text, err := machinetest.Output(ctx, n, "journalctl", "--output=short-precise", "--no-pager")
		if err != nil {
			s.t.Error(err)
		}
		c.save(s, n.Name+".journal", text)
	}
	s.t.Logf("the journals and failed histories are in %s", c.dir)
}
