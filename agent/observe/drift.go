package observe

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// driftEvery is how often a running server's settings are compared, driftAgain how often
// while they differ: some are on their way.
const (
	driftEvery = 5 * time.Second
	driftAgain = time.Second
)

// sameHosts: a server that an earlier release started has its addresses as they were
// written down then.
func sameHosts(name, got, want string) bool {
	if name != "bind" && name != "replica-announce-ip" {
		return false
	}
	return slices.EqualFunc(strings.Fields(got), strings.Fields(want), func(a, b string) bool { return fleet.Host(a) == fleet.Host(b) })
}

// olderBacklog: an earlier release gave each server a replication backlog of 64 MB, also beside a
// small maxmemory. It keeps that until the group's settings are changed.
func olderBacklog(name, got string) bool {
	return name == "repl-backlog-size" && got == strconv.Itoa(64<<20)
}

// ownFiles are the open files that a server keeps for itself of its limit (CONFIG_MIN_RESERVED_FDS).
const ownFiles = 32

// cutByFiles: the server lowered maxclients itself, to what its limit of open files
// allows. Nobody changed it by hand, and preflight's check nofile says what to do.
func cutByFiles(name, got string, pid int) bool {
	if name != "maxclients" || pid == 0 {
		return false
	}
	limits, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "limits"))
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(limits)) {
		if rest, found := strings.CutPrefix(line, "Max open files"); found {
			fields := strings.Fields(rest)
			files, err := strconv.Atoi(append(fields, "")[0])
			return err == nil && got == strconv.Itoa(files-ownFiles)
		}
	}
	return false
}

// Drift gives the directives whose live value is not the expected one, which is in the
// engine's own words. It asks the server every few seconds and goes by the last answer
// in between.
func (o *Observer) Drift(ctx context.Context, id fleet.InstanceID, expected map[string]string) []fleet.Drifted {
	w := o.watched[id]
	if w == nil || w.server == nil {
		return nil
	}
	every := driftEvery
	if len(w.drift) > 0 {
		every = driftAgain
	}
	outdated := slices.ContainsFunc(w.drift, func(d fleet.Drifted) bool { return d.Want != expected[d.Name] })
	if o.Now().Sub(w.driftAt) < every && !outdated {
		return w.drift
	}
	live, err := w.server.ConfigGet(ctx, "*")
	if err != nil && outdated {
		return nil
	}
	if err != nil {
		return w.drift
	}
	w.driftAt, w.drift = o.Now(), nil
	for name, want := range expected {
		if got, known := live[name]; known && got != want && !sameHosts(name, got, want) && !cutByFiles(name, got, w.pid) && !olderBacklog(name, got) {
			w.drift = append(w.drift, fleet.Drifted{Name: name, Is: got, Want: want})
		}
	}
	slices.SortFunc(w.drift, func(a, b fleet.Drifted) int { return strings.Compare(a.Name, b.Name) })
	return w.drift
}

// DriftAnew has the next look ask the server again.
func (o *Observer) DriftAnew(id fleet.InstanceID) {
	if w := o.watched[id]; w != nil {
		w.drift, w.driftAt = nil, time.Time{}
	}
}
