//go:build long

package newest

import (
	"fmt"
	"maps"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/restartlog"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// verdict is the result of one sequence. The package comment explains the fields.
type verdict struct {
	lost, race, stuck, slow, minority, degraded bool
	recovery, withTilt                          time.Duration
	// findings describe the missing writes, masters and replicas.
	findings []string
	cuts     restartlog.Cuts
}

// evaluate waits for the group to recover with all nodes running, and compares its masters with the history.
func (l *lab) evaluate() (v verdict) {
	v.cuts = l.cuts
	allUp := l.now()
	l.note("all nodes are running")
	// A master that is about to be replaced can accept writes, so the group has to stay in sync for a while.
	stable := false
	for !stable && l.await(allUp+stuckAfter+syncLimit-l.now(), l.inSync) {
		time.Sleep(l.kind.downAfter())
		stable = l.await(2*time.Second, l.inSync)
	}
	h := l.history()
	shards := slices.Sorted(maps.Keys(l.writable(l.since(max(allUp, l.now()-5*time.Second)))))
	if v.stuck = len(shards) < len(l.shards); v.stuck {
		v.findings = append(v.findings, fmt.Sprintf("STUCK: %d of %d shards have a writable master", len(shards), len(l.shards)))
	}
	if v.degraded = !stable && !v.stuck; v.degraded {
		v.findings = append(v.findings, fmt.Sprintf("DEGRADED: the servers are not in sync %.0f s after the last start",
			(l.now()-allUp).Seconds()))
	}
	for _, shard := range shards {
		for _, o := range h.outages(l.kind, shard, allUp) {
			v.withTilt, v.recovery = max(v.withTilt, o.total), max(v.recovery, o.counted)
			if o.counted > l.kind.recoveryLimit() {
				v.slow = true
				v.findings = append(v.findings, fmt.Sprintf("SLOW: %s; the limit is %v", o, l.kind.recoveryLimit()))
			}
		}
	}
	for _, missing := range h.losses(l.kind, shards) {
		label := "LOST"
		switch {
		case !missing.required:
			v.minority, label = true, "minority"
		case missing.race && l.kept(missing.ids):
			v.race, label = true, "race, files kept"
		case missing.race:
			v.lost, label = true, "LOST in a race, and not in kept files"
		default:
			v.lost = true
		}
		v.findings = append(v.findings, fmt.Sprint(label, ": ", missing))
	}
	return v
}

// kept reports whether the files that the agents kept contain all these writes.
func (l *lab) kept(ids []int) bool {
	found := new(big.Int)
	for _, n := range l.nodes {
		for _, dir := range n.glob("data/redis-*/kept/*") {
			found.Or(found, l.load(dir))
		}
	}
	return !slices.ContainsFunc(ids, func(id int) bool { return found.Bit(id) == 0 })
}

// load returns the writes in a directory with a snapshot or an AOF, by starting a server on a copy.
func (l *lab) load(dir string) *big.Int {
	temp, appendOnly := l.t.TempDir(), "no"
	fleettest.Output(l.t, "cp", "-a", dir+"/.", temp)
	if _, err := os.Stat(filepath.Join(temp, "appendonlydir")); err == nil && l.kind.hasAOF() {
		appendOnly = "yes"
	}
	process, _ := redistest.Serve(l.t, temp, "", "appendonly "+appendOnly)
	defer process.Stop(syscall.SIGKILL)
	keys, err := process.Client.Keys(l.t.Context(), "write:*").Result()
	errtest.Must(l.t, err)
	return writesIn(keys)
}

// timeline lists the steps, and each change in the role of a server.
func (l *lab) timeline() string {
	lines, states := slices.Clone(l.played), map[server]string{}
	for _, e := range l.history() {
		if e.sample == nil {
			continue
		}
		role := "a replica without a link"
		if e.sample.master {
			role = "a master"
		} else if e.sample.linked {
			role = "a linked replica"
		}
		if states[e.server] != role+e.sample.run {
			states[e.server] = role + e.sample.run
			count := strings.Count(e.sample.writes.Text(2), "1")
			lines = append(lines, fmt.Sprintf("%6.1f      %s is %s, with %d writes", e.at.Seconds(), e.server, role, count))
		}
	}
	slices.SortStableFunc(lines, func(a, b string) int { return strings.Compare(a[:6], b[:6]) })
	return fmt.Sprintf("seconds since %s:\n%s\n", l.began.Format("15:04:05.000"), strings.Join(lines, "\n"))
}

// report describes a sequence for debugging. If keep is not empty, it also copies the report and all logs there.
func (l *lab) report(heading, keep string) string {
	text := heading + l.timeline()
	for _, command := range [][]string{{"status", "main"}, {"events"}} {
		result := l.run(command...)
		text += fmt.Sprintf("\n$ redfleet %s\n%s%s", strings.Join(command, " "), result.Stdout, result.Stderr)
	}
	for _, name := range nodeNames() {
		l.nodes[name].saveLogs()
		lines := slices.Collect(strings.Lines(fleettest.ReadFile(l.t, filepath.Join(l.nodes[name].logs, "agent.log"))))
		text += fmt.Sprintf("\nthe end of the agent's log on %s:\n%s", name, strings.Join(lines[max(0, len(lines)-20):], ""))
	}
	if keep != "" {
		errtest.Must(l.t, os.RemoveAll(keep))
		errtest.Must(l.t, os.CopyFS(keep, os.DirFS(filepath.Join(l.dir, "log"))))
		redistest.Write(l.t, keep, "report.txt", []byte(text))
		text += "\nall logs are in " + keep + "\n"
	}
	return text
}
