package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

// synchronousChecker checks that a synchronous group undoes no reply of a proxy, and recovers without an operator.
type synchronousChecker struct {
	w       *World
	history appendHistory
	// formed is set by the first confirmed write.
	formed atomic.Bool
	// publishers counts the Publish events in progress.
	publishers atomic.Int32
	// passed holds when each proxy's last confirmed write was sent, and broken the violated promises.
	passed, broken sync.Map

	mu sync.Mutex
	// storedBy has the nodes that have ever stored each record. applied is the latest that a majority has.
	storedBy map[string]map[*node]bool
	applied  insync.Record
	// damaged has had a disk fault, and has not rejoined the set since.
	damaged *node
}

func newSynchronousChecker(w *World) *synchronousChecker {
	return &synchronousChecker{w: w, storedBy: map[string]map[*node]bool{}}
}

// failOnce reports the first violation of a promise. All later replies would repeat it.
func (c *synchronousChecker) failOnce(promise, format string, args ...any) {
	if _, again := c.broken.LoadOrStore(promise, true); !again {
		c.w.fail(promise, format, args...)
	}
}

// promised reports whether the guarantee applies. After RaiseLevel, it does once the set exists and the proxies know.
func (c *synchronousChecker) promised() bool {
	unaware := func(pr *proxy) bool { route := pr.known.Load(); return route == nil || !route.Synchronous }
	return c.formed.Load() || !c.w.schedule.has(RaiseLevel) ||
		c.whyIncomplete() == "" && !slices.ContainsFunc(c.w.proxies, unaware)
}

func (c *synchronousChecker) record() insync.Record {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.applied
}

// readRecord notes the record that a node has just stored.
func (c *synchronousChecker) readRecord(n *node) {
	var file struct {
		insync.Record
		Age insync.Age
	}
	text, err := os.ReadFile(filepath.Join(n.instanceDir(mainServer), "in-sync.json"))
	if err != nil || json.Unmarshal(text, &file) != nil {
		return
	}
	if file.Age == insync.Outdated && !slices.ContainsFunc(slices.Concat(wipes(), diskRollbacks()), c.w.schedule.has) {
		c.failOnce("in-sync", "%s considers its directory outdated, although no disk was faulty", n.name)
	}
	r := file.Record
	key, majority := fmt.Sprint(r.Version, r.MasterRunID, r.Set), fleet.Majority(len(c.w.members()))
	defer c.checkDisks()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.storedBy[key] == nil {
		c.storedBy[key] = map[*node]bool{}
	}
	if c.storedBy[key][n] = true; len(c.storedBy[key]) < majority || r.Version < c.applied.Version {
		return
	}
	if c.formed.Load() && r.Term != c.applied.Term && c.w.schedule.onlyStalls() {
		c.failOnce("busy-master", "%s has taken over from %s, which was only busy", r.Master, c.applied.Master)
	}
	if c.applied = r; c.storedBy[key][c.damaged] && c.runsAsMember(c.damaged, r) {
		c.damaged = nil
	}
}

// server returns a node's running server, or nil.
func (c *synchronousChecker) server(n *node) *redismodel.Process {
	if p := c.w.systemd[n.host].find(string(mainServer)); p != nil {
		if running, _ := p.Running(); running {
			return p
		}
	}
	return nil
}

func (c *synchronousChecker) runsAsMember(n *node, r insync.Record) bool {
	p := c.server(n)
	return p != nil && r.Set[n.name] == p.RunID()
}

// checkDisks checks that the set is a majority whose disks have every confirmed write. That finds a bug even if no
// fault follows that would show it to a client.
func (c *synchronousChecker) checkDisks() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.applied.Version > 0 && len(c.applied.Set) < fleet.Majority(c.w.schedule.Synchronous) {
		c.failOnce("in-sync", "the set has shrunk to %v", c.applied.Members())
	}
	for _, n := range c.w.nodes {
		if _, member := c.applied.Set[n.name]; member && n != c.damaged && !c.hasOnDisk(n) {
			c.failOnce("in-sync", "%s is in the set of record %d, but its disk lacks confirmed writes",
				n.name, c.applied.Version)
		}
	}
}

func (c *synchronousChecker) hasOnDisk(n *node) bool {
	if p := c.server(n); p != nil && !p.FirstAOF() && p.Setting("appendonly") == "yes" {
		data, _, _ := p.Dataset() // the same as its AOF, and faster to read
		return c.history.heldBy(data[historyKey])
	}
	snapshot, aof := redismodel.OnDisk(n.instanceDir(mainServer))
	return c.history.heldBy(aof[historyKey]) || c.history.heldBy(snapshot[historyKey])
}

// settle waits for the group to recover after the last fault, and counts the writes that its master lacks.
func (c *synchronousChecker) settle(ctx context.Context) {
	w := c.w
	why := c.whyUnsettled(ctx)
	for ; why != "" && w.now() < w.schedule.end()+settleTimeout; why = c.whyUnsettled(ctx) {
		pause(ctx, 100*time.Millisecond+(w.now()-w.schedule.end())/10)
	}
	w.noteRequests()
	if why != "" {
		w.fail("resumable", "%v after the last fault, %s (%s)", settleTimeout, why, w.verifyProblem())
		return
	}
	w.trace("judge", "settled at %v", w.now())
	data, _, _ := c.server(w.nodeOf(Event{Target: "master"}, nil)).Dataset()
	confirmed := c.history.confirmed()
	kept := func(token string) bool { return strings.Contains(data[historyKey], token) }
	lost := len(slices.DeleteFunc(confirmed, kept))
	w.cover.safe(len(confirmed) - lost)
	if w.cover.undone(lost); lost > 0 {
		w.fail("linearizable", "the master lacks %d of %d confirmed writes", lost, len(confirmed))
	}
}

func (c *synchronousChecker) whyUnsettled(ctx context.Context) string {
	w := c.w
	if why := cmp.Or(c.whyIncomplete(), c.whyNotConfirming()); why != "" {
		return why
	}
	if w.schedule.awaitsVerify() {
		if why := cmp.Or(w.verifyProblem(), w.finishMaintenance(ctx), w.whyNotReturned()); why != "" {
			return why
		}
	}
	return cmp.Or(w.dataPlane(ctx), c.whyIncomplete())
}

// awaitsVerify reports whether a run also waits for its operations and for `redfleet verify`. That can take most of the
// run, because of a restored lease, TILT or the reset of the sentinels, so not all seeds do.
func (s Schedule) awaitsVerify() bool {
	slow := slices.ContainsFunc([]Kind{Rollback, FreezeHost, ReplaceNode}, s.has)
	return s.Preferred != "" || !slow && (s.Seed%5 == 0 || slices.ContainsFunc(synchronousCommands(), s.has))
}

func (c *synchronousChecker) whyIncomplete() string {
	r := c.record()
	for _, n := range c.w.members() {
		if !c.runsAsMember(n, r) {
			return "the server on " + n.name + " is not in the in-sync set"
		}
	}
	return ""
}

func (c *synchronousChecker) whyNotConfirming() string {
	for _, pr := range c.w.proxies {
		if sent, _ := c.passed.Load(pr); sent == nil || sent.(time.Duration) < c.w.schedule.end() {
			return pr.name + " has confirmed no write"
		}
	}
	return ""
}
