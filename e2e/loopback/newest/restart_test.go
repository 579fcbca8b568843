//go:build long

package newest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/restartlog"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// With keyDelay microseconds for each key, a save or a load of fillerKeys takes about 1.5 s.
const fillerKeys, keyDelay = 300, 5000

// enlarge makes the group behave as if it had a lot of data.
func (l *lab) enlarge() {
	for _, client := range l.clients {
		errtest.Must(l.t, client.Do(l.t.Context(), "CONFIG", "SET", "key-load-delay", keyDelay, "rdb-key-save-delay", keyDelay,
			"loading-process-events-interval-bytes", 1024).Err())
		errtest.Must(l.t, client.ConfigRewrite(l.t.Context()).Err())
	}
	var masters map[int]server
	if !l.await(time.Minute, func(h history) bool { masters = l.writable(h); return l.inSync(h) }) {
		l.t.Fatal("the group does not replicate writes after the change of its settings")
	}
	for shard, s := range masters {
		var pairs []any
		for i := range fillerKeys {
			pairs = append(pairs, fmt.Sprintf("filler:{%c}:%d", shardTags[shard], i), strings.Repeat("x", 20))
		}
		errtest.Must(l.t, l.clients[s].MSet(l.t.Context(), pairs...).Err())
	}
}

// phases returns how far the restart of each of the node's servers has come.
func (n *node) phases() (phases []restartlog.Phase) {
	for _, dir := range n.glob("data/redis-*") {
		log, _ := os.ReadFile(dir + "/redis.log") // missing until the server starts
		phases = append(phases, restartlog.Current(string(log)))
	}
	return phases
}

// awaitPhase waits until a server of the node is in the phase, or all are past it. For Saving, it begins the stop.
func (l *lab) awaitPhase(n *node, target restartlog.Phase) {
	if n.target = target; target == restartlog.Saving {
		n.saveLogs()
		for _, path := range n.glob("data/*/*.log") {
			errtest.Must(l.t, os.Truncate(path, 0))
		}
		l.act(n, "stop")
		l.noteHook(n.prepareStop())
		signalAll(n.mainProcesses("redis"), syscall.SIGTERM)
	}
	pending := func(p restartlog.Phase) bool { return !p.Reached(target) }
	for began := l.now(); l.now()-began < syncLimit; time.Sleep(20 * time.Millisecond) {
		if phases := n.phases(); slices.Contains(phases, target) || !slices.ContainsFunc(phases, pending) {
			return
		}
	}
}

// countCut records the phase in which a frozen node loses power, if the sequence has aimed at one.
func (l *lab) countCut(n *node) {
	if n.target == "" {
		return
	}
	phases := n.phases()
	l.note("    the servers of %s were %v", n.name, phases)
	l.cuts = append(l.cuts, restartlog.Cut{Target: n.target, Hit: phases[max(0, slices.Index(phases, n.target))]})
	n.target = ""
}
