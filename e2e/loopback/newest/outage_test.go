package newest

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// recoveryLimit is the promised time without a master, while a majority and a current copy run.
func (k kind) recoveryLimit() time.Duration { return k.downAfter() + 10*time.Second }

// outage is a time without writes during which a shard could have had a master. Each fault begins a new one.
type outage struct {
	// counted is total without loading, and without the time up to the end of a resumed sentinel's TILT.
	counted, total time.Duration
	end            time.Duration
}

func (o outage) String() string {
	return fmt.Sprintf("no write from %.1f to %.1f s, of which %.1f s are neither loading nor TILT",
		(o.end - o.total).Seconds(), o.end.Seconds(), o.counted.Seconds())
}

// outages returns a shard's outages of more than a second. From allUp on, only a write that survives ends one.
func (h history) outages(k kind, shard int, allUp time.Duration) (all []outage) {
	var (
		terms                = h.terms()
		survived             = finalTerm(terms, shard).last
		tiltEnds             = map[string]time.Duration{}
		o                    outage
		served, loadingUntil time.Duration
		// latest is the last write of the latest master. A replaced master can acknowledge others after it.
		latest entry
	)
	for _, e := range h {
		elapsed := e.at - o.end
		if o.end, o.total = e.at, o.total+elapsed; e.at > loadingUntil {
			o.counted += elapsed
		}
		for _, end := range tiltEnds {
			o.counted = min(o.counted, max(0, e.at-end))
		}
		if latest.write == nil || e.at-served > time.Second && !h.canServe(k, latest.write.id, e.at) {
			o = outage{end: e.at}
		}
		serves := e.write != nil && e.write.shard == shard && (e.at < allUp || survived.Bit(e.write.id) == 1)
		if serves || slices.Contains([]string{"kill", "crash", "pause", "stop", "shutdown", "stopped"}, e.action) {
			if o.total > time.Second {
				all = append(all, o)
			}
			o = outage{end: e.at}
		}
		switch {
		case serves:
			if served = e.at; latest.write == nil || termOf(terms, e).began >= termOf(terms, latest).began {
				latest = e
			}
		case e.loading:
			loadingUntil = e.at + 2*pollInterval
		case e.action == "resume" && k != cluster:
			tiltEnds[e.server.node] = e.at + tiltPeriod
		case e.action == "start":
			delete(tiltEnds, e.server.node)
		}
	}
	return all
}

// canServe reports whether a master is due just before a time: all nodes run, or in a Sentinel group, a majority with a
// copy of the last write. A shard of a cluster also needs the other shards, and waits for its absent copy. A damaged
// node is not part of a majority, because it may have shared a later write with the absent one.
func (h history) canServe(k kind, lastWrite int, before time.Duration) bool {
	copies := h.holdings(lastWrite, k, before)
	running, intact, current := 0, 0, false
	for _, c := range copies {
		if c.running() {
			if running++; !c.damaged {
				intact++
			}
			current = current || (c.inMemory || c.onDisk) && !c.outlived
		}
	}
	return running == len(copies) || k != cluster && intact >= majority && current
}

func TestOutages(t *testing.T) {
	const (
		onTwo   = "0.2 n1 has; 0.2 n2 has; 0.2 n3 kill; 2 n1 has; 2 n2 has; "
		lastTwo = onTwo + "3 n1 kill; 3 n2 kill; "
	)
	loading := ""
	for at := 11.0; at < 20; at += 0.25 {
		loading += fmt.Sprint(at, " n2 loading; ")
	}
	for _, c := range []struct {
		name   string
		kind   kind
		script string
		// allUp and want are in seconds.
		allUp, want float64
	}{
		{"a majority with a current copy", withAOF, lastTwo + "5 n2 start; 10 n3 start; 30 n2 leads", 99, 20},
		{"the third node does not restart the clock", withAOF, lastTwo + "5 n2 start; 10 n3 start; 22 n1 start; 30 n2 leads", 22, 20},
		{"a fault does not hide the time before it", withAOF, lastTwo + "5 n2 start; 10 n3 start; 30 n3 crash; 31 n2 leads", 99, 20},
		{"a fault restarts the clock", withAOF, lastTwo + "5 n2 start; 10 n3 start; 20 n3 crash; 30 n2 leads", 99, 10},
		{"no majority", withAOF, lastTwo + "5 n2 start; 25 n3 start; 30 n2 leads", 99, 5},
		{"no current copy", withAOF, lastTwo + "4 n2 wipe; 5 n2 start; 10 n3 start; 25 n1 start; 30 n1 leads", 25, 5},
		{"a wiped node is not part of a majority", withAOF, lastTwo + "4 n3 wipe; 5 n2 start; 10 n3 start; 25 n1 start; 30 n2 leads", 25, 5},
		{"all nodes, and no current copy", withSnapshots, lastTwo + "5 n1 start; 5 n2 start; 10 n3 start; 30 n2 leads", 10, 20},
		{"a replica that was shut down before the master", withAOF,
			onTwo + "3 n2 stop; 3 n2 stopped; 3 n1 kill; 5 n2 start; 10 n3 start; 25 n1 start; 30 n1 leads", 25, 5},
		{"the master that was shut down last", withAOF,
			onTwo + "3 n2 kill; 3 n1 stop; 3 n1 stopped; 5 n1 start; 10 n3 start; 30 n1 leads", 99, 20},
		{"a cluster without one node", cluster, lastTwo + "5 n2 start; 10 n3 start; 25 n1 start; 30 n2 leads", 25, 5},
		{"loading", withAOF, lastTwo + "5 n2 start; 10 n3 start; " + loading + "30 n2 leads", 99, 11.25},
		{"TILT", withAOF, onTwo + "3 n1 kill; 3 n2 pause; 5 n3 start; 10 n2 resume; 45 n2 leads", 99, 5},
		{"a write that does not survive", withAOF, lastTwo + "5 n1 start; 5 n2 start; 10 n3 start; 12 n3 leads; 30 n2 leads", 10, 25},
	} {
		t.Run(c.name, func(t *testing.T) {
			var worst time.Duration
			for _, o := range scripted(t, c.script).outages(c.kind, 0, time.Duration(c.allUp)*time.Second) {
				worst = max(worst, o.counted)
			}
			if worst.Seconds() != c.want {
				t.Errorf("the longest outage counts %v, want %v s", worst, c.want)
			}
		})
	}
}
