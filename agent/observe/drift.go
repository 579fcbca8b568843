package observe

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

// driftInterval is the interval between drift checks while no setting differs.
const driftInterval = 5 * time.Second

// deferredRewrite reports whether a restore or import has raised the default size for AOF rewrites. It uses one byte
// more than a multiple of 1 MiB (keycopy.Side.DeferRewrites).
func deferredRewrite(name, got, want string) bool {
	if name != "auto-aof-rewrite-min-size" || want != strconv.Itoa(64<<20) {
		return false
	}
	size, _ := strconv.ParseInt(got, 10, 64)
	return size > 64<<20 && size%(1<<20) == 1
}

// measuresFsyncs reports whether the agent has turned the latency monitor on, because the master is slow to answer.
func measuresFsyncs(name, got, want string) bool {
	return name == insync.LatencyMonitor && got == insync.LatencyThreshold && want == "0"
}

// ownFiles is the number of file descriptors that a server reserves (CONFIG_MIN_RESERVED_FDS).
const ownFiles = 32

// limitedByOpenFiles reports whether the server lowered maxclients to fit its open file limit. That is not
// drift; the nofile preflight check covers it.
func limitedByOpenFiles(name, got string, pid int) bool {
	if name != "maxclients" || pid == 0 {
		return false
	}
	process, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	limits, err := process.Limits()
	return err == nil && got == strconv.FormatUint(limits.OpenFiles-ownFiles, 10)
}

// driftCheck caches the last result of Drift.
type driftCheck struct {
	found []fleet.Drifted
	at    time.Time
}

// Drift returns the directives whose live values differ from expected, which must be normalized by
// the engine. A difference is read again by every call, because the agent itself may have just removed it.
func (o *Observer) Drift(ctx context.Context, id fleet.InstanceID, expected map[string]string) []fleet.Drifted {
	s := o.instances[id]
	if s == nil || s.server == nil {
		return nil
	}
	if len(s.drift.found) == 0 && o.Now().Sub(s.drift.at) < driftInterval {
		return nil
	}
	outdated := slices.ContainsFunc(s.drift.found, func(d fleet.Drifted) bool { return d.Want != expected[d.Name] })
	live, err := s.server.ConfigGet(ctx, "*")
	if err != nil && outdated {
		return nil
	}
	if err != nil {
		return s.drift.found
	}
	s.drift.at, s.drift.found = o.Now(), nil
	for name, want := range expected {
		if got, known := live[name]; known && got != want && !sameHosts(name, got, want) &&
			!limitedByOpenFiles(name, got, s.pid) && !olderBacklog(name, got) && !deferredRewrite(name, got, want) &&
			!measuresFsyncs(name, got, want) {
			s.drift.found = append(s.drift.found, fleet.Drifted{Name: name, Is: got, Want: want})
		}
	}
	slices.SortFunc(s.drift.found, func(a, b fleet.Drifted) int { return strings.Compare(a.Name, b.Name) })
	return s.drift.found
}

// ResetDrift clears an instance's cached drift.
func (o *Observer) ResetDrift(id fleet.InstanceID) {
	if s := o.instances[id]; s != nil {
		s.drift = driftCheck{}
	}
}
