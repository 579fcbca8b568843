package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// forkShare: a fork is given room to copy one in so many of the server's pages.
	forkShare = 4
	// slowFsync is too slow for any server to be started on, whatever it was before.
	slowFsync = 512 * time.Millisecond
	// slowerBy is how many times as long as before still counts as before.
	slowerBy = 4
)

// faults say of each gate that is closed at a server why it is.
type faults map[fleet.Gate]string

// judge finds them in its vitals.
type judge func(fleet.Vitals) faults

// before says which gate keeps a node from its turn. That may end in a full sync, for which the master forks, and
// which either may write to its disk.
func (g group) before(serversAndMasters []instance) string {
	for _, at := range serversAndMasters {
		judge := room
		if slices.Contains(g.rec.Settings.Rolling.Tried, at.node) { // else there would be no way back
			judge = func(fleet.Vitals) faults { return nil }
		}
		if _, closed := g.closed(at, judge, fleet.Gates()...); closed != "" {
			return closed
		}
	}
	return ""
}

func room(v fleet.Vitals) faults {
	f := saving(v)
	if v.FreeDisk < v.Used {
		f[fleet.GateDisk] = fmt.Sprintf("has %s free on its disk, and needs %s for a copy of its data", mib(v.FreeDisk), mib(v.Used))
	}
	if fork := v.Used / forkShare; v.FreeMemory < fork {
		f[fleet.GateMemory] = fmt.Sprintf("has %s of memory left, and needs %s for a fork", mib(v.FreeMemory), mib(fork))
	}
	if v.Fsync.Std() > slowFsync {
		f[fleet.GateFsync] = fmt.Sprintf("has a disk that takes up to %s for an fsync; %s is the most", v.Fsync, slowFsync)
	}
	return f
}

func saving(v fleet.Vitals) faults {
	if v.Saving {
		return faults{fleet.GateSave: "writes a snapshot, or its append-only file anew"}
	}
	return faults{}
}

func mib(bytes int64) string { return fmt.Sprintf("%d MiB", bytes>>20) }

// after says at which gate a server that was started anew is not as before, or the master is not, whose clients it is
// about. That may be on another machine by now, so its disk is not compared.
func (g group) after(node string) (_ fleet.Gate, closed string) {
	rolling := g.rec.Settings.Rolling
	for _, i := range g.on(node) {
		if gate, closed := g.closed(i, asBefore(rolling.Before), fleet.GateSave, fleet.GateFsync, fleet.GateErrors, fleet.GateLatency); closed != "" {
			return gate, closed
		}
	}
	masters := slices.DeleteFunc(g.on(g.nodes()...), func(i instance) bool { return g.says(i).Role != fleet.RoleMaster })
	if len(masters) == 0 {
		return "", noMaster
	}
	for _, i := range masters {
		if gate, closed := g.closed(i, asBefore(*cmp.Or(rolling.Master, &fleet.Pace{})), fleet.GateErrors, fleet.GateLatency); closed != "" {
			return gate, closed
		}
	}
	return "", ""
}

func asBefore(was fleet.Pace) judge {
	fsync, latency := max(was.Fsync.Std(), fleet.QuickFsync), max(was.Latency.Std(), fleet.QuickAnswer)
	return func(v fleet.Vitals) faults {
		f := saving(v)
		if v.Fsync.Std() > slowerBy*fsync {
			f[fleet.GateFsync] = fmt.Sprintf("has a disk that takes up to %s for an fsync, and took up to %s before", v.Fsync, fsync)
		}
		if v.Errors > 2*was.Errors+1 {
			f[fleet.GateErrors] = fmt.Sprintf("answers %d%% of its commands with an error, and it was %d%% before", v.Errors, was.Errors)
		}
		if v.Latency.Std() > slowerBy*latency {
			f[fleet.GateLatency] = fmt.Sprintf("takes up to %s to answer, and it was up to %s before", v.Latency, latency)
		}
		return f
	}
}

// closed is the first of these gates that is not known to be open at a server, and that nobody passes over.
func (g group) closed(i instance, j judge, gates ...fleet.Gate) (_ fleet.Gate, why string) {
	v := g.says(i).Vitals
	for _, gate := range gates {
		switch {
		case slices.Contains(g.r.Rollout.SkipGates, gate):
			continue
		case v == nil:
			return "", i.String() + " is not measured yet"
		case v.Unknown[gate] != "":
			why = "cannot be measured (" + v.Unknown[gate] + ")"
		default:
			why = j(*v)[gate]
		}
		if why != "" {
			return gate, fmt.Sprintf("the gate %s is closed: %s %s", gate, i, why)
		}
	}
	return "", ""
}

// pace is the worst of some servers. It is zero where it is not known, which takes that all gates are passed over.
func (g group) pace(servers []instance) (worst fleet.Pace) {
	for _, i := range servers {
		v := cmp.Or(g.says(i).Vitals, &fleet.Vitals{})
		worst = fleet.Pace{Fsync: max(worst.Fsync, v.Fsync), Errors: max(worst.Errors, v.Errors), Latency: max(worst.Latency, v.Latency)}
	}
	return worst
}

// Resume is operation.Resume, after which a rollout passes over these gates too. For that it need not stand still.
func Resume(r fleet.Request, skip []fleet.Gate) (fleet.Request, error) {
	if len(skip) == 0 || r.Phase == fleet.RequestDone {
		return operation.Resume(r)
	}
	if r.Kind != fleet.RequestRollout {
		return r, fmt.Errorf("%s is no rollout, and only those have gates to pass over", r.ID)
	}
	r.Rollout.SkipGates = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Rollout.SkipGates, skip))))
	if r.Paused == "" && !r.Halted {
		return r, nil
	}
	return operation.Resume(r)
}
