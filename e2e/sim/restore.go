package sim

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// RestoreDump copies an RDB file into the data directory of a server that has never run, before the
// fleet starts or around the first apply.
const RestoreDump Kind = "restore-dump"

// restoredFor is how long the operator waits before intervening.
const restoredFor = 20 * time.Second

// restoredKeys returns the keys in the RDB file. Clients write no such keys.
func restoredKeys() []string { return []string{"k1000000", "k1000001", "k1000002"} }

// addRestore adds a RestoreDump to some schedules, and sometimes a crash while the server writes its
// first AOF.
func (s *Schedule) addRestore() {
	r := seededRand(s.Seed).source("restores")
	if r.IntN(4) != 0 {
		return
	}
	e := Event{Kind: RestoreDump, Target: "n" + strconv.Itoa(1+r.IntN(nodeCount))}
	if r.IntN(3) != 0 {
		e.At = max(0, s.applied()-1200*time.Millisecond+random(r, 1700*time.Millisecond))
	}
	s.Events = append(s.Events, e)
	if r.IntN(2) == 0 {
		ends := []Kind{KillRedis, KillRedis, PowerOff, PowerOffAll}
		s.Events = append(s.Events, Event{
			Label: apply.LabelBegin, Point: effect.After, Nth: 1, Kind: ends[r.IntN(len(ends))], Target: "self", For: time.Second + random(r, 7*time.Second),
		})
	}
}

// applied returns the time of the first Apply.
func (s Schedule) applied() time.Duration {
	return s.Events[slices.IndexFunc(s.Events, func(e Event) bool { return e.Kind == Apply })].At
}

// restore copies the RDB file if the server has never started.
func (w *World) restore(n *node) bool {
	const id = "redis-main-6379"
	decided := w.checker.decided("main")
	s := w.systemd[n.host]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.units[id] != nil || !w.copyDump(n, decided) {
		return false
	}
	if decided {
		w.late.Store(n)
	}
	return true
}

// copyDump writes the RDB file into a stopped server's data directory.
func (w *World) copyDump(n *node, afterElection bool) bool {
	data := map[string]string{}
	for _, key := range restoredKeys() {
		data[key] = "v"
	}
	dir := n.instanceDir("redis-main-6379")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		w.fail("simulation", "%v", err)
		return false
	}
	path, now := filepath.Join(dir, "dump.rdb"), time.Now() // use virtual time as the mtime
	if err := errors.Join(os.WriteFile(path, redismodel.Dump(data), 0o600), os.Chtimes(path, now, now)); err != nil {
		w.fail("simulation", "%v", err)
		return false
	}
	w.ledger.place(copyName(n, mainServer), restoredKeys(), afterElection)
	return true
}

// handleRestoredFile follows the advice of status, once per run, for a server held because of the RDB
// file.
func (w *World) handleRestoredFile() {
	if w.handledRestoredFile || w.now() < w.schedule.end()+restoredFor {
		return
	}
	for _, e := range w.schedule.Events {
		if e.Kind != RestoreDump {
			continue
		}
		switch n, message := w.nodeOf(e, nil), w.verifyProblem(); {
		case (n == w.late.Load() || w.checker.wasCloned(n.name)) && heldOverRestored(message, n.name):
			w.removeRestoredFile(n)
		case heldWithoutRestored(message, n.name) && !w.ledger.hasCopy(restoredKeys()[0]):
			w.restoreAgain(n)
		}
	}
}

// removeRestoredFile removes an RDB file that the election could not see, because it arrived too late or
// a clone reported for the node. The operator keeps the file, so its keys are no longer checked.
// This excuse does not apply to a file that the election could see.
func (w *World) removeRestoredFile(n *node) {
	w.handledRestoredFile = true
	w.trace(operatorName, "takes the snapshot away on %s, which the election could not see", n.name)
	if err := os.Remove(filepath.Join(n.instanceDir("redis-main-6379"), "dump.rdb")); err != nil {
		w.fail("data-wins", "a held server's snapshot is gone: %v", err)
	}
	w.ledger.forget(restoredKeys())
	w.cover.rule("held with a snapshot that came late, which an operator took away")
}

// restoreAgain recopies an RDB file that decided the election but was lost before the first start.
func (w *World) restoreAgain(n *node) {
	w.handledRestoredFile = true
	w.trace(operatorName, "copies the snapshot to %s again, whose disk lost it", n.name)
	if w.copyDump(n, false) {
		w.cover.rule("held without the snapshot that it was elected for, which an operator copied again")
	}
}

// heldOverRestored reports whether status shows the node's server as held because its master is
// empty.
func heldOverRestored(message, node string) bool {
	return heldSince(message, node, "is empty and has an unrelated replication ID") || heldSince(message, node, "this node now has data")
}

// heldWithoutRestored reports whether status shows that the node's server lost the data it was
// elected for.
func heldWithoutRestored(message, node string) bool {
	return heldSince(message, node, "its data is now missing: restore its data directory")
}

func heldSince(message, node, reason string) bool {
	_, why, named := strings.Cut(message, "redis-main-6379 on "+node+" ")
	// Status omits the state while the group is starting.
	why = strings.TrimPrefix(strings.TrimPrefix(why, "is held "), "is prepared ")
	return named && strings.HasPrefix(why, "(") && strings.HasPrefix(message, "group main is ") && strings.Contains(why, reason)
}
