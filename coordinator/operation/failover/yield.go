package failover

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/topology"
	"github.com/redfleet/redfleet/internal/topology/sentinel"
)

const (
	// yieldAgain is how long a master that is stopped is not moved away from its node once more,
	// where the sentinels were left with the first try. Its server has ended by then.
	yieldAgain = time.Minute
	// yieldRetry is the same where nothing was changed, as while another failover ends, and
	// yieldTold where it was moved: until then the reports can still have it there.
	yieldRetry, yieldTold = time.Second, 5 * time.Second
	// yieldsWhole is how long is waited for the group after that: not at all, since the old master
	// ends now, and others of its machine wait for their turn.
	yieldsWhole = time.Millisecond
)

// Soft are the checks that a failover passes over where the master's server is to end: only what
// speaks against any failover counts.
func Soft() []string {
	return []string{assess.CheckReports, assess.CheckInstances, assess.CheckLinks, assess.CheckOffsets, assess.CheckConfigRewrite, assess.CheckWritePath,
		assess.CheckWritable, assess.CheckPersistence, assess.CheckServices, assess.CheckDrift, assess.CheckSpread, sentinel.CheckPeers, sentinel.CheckReach}
}

// yields moves the master away from a server that systemd is about to stop. Its unit waits for
// that (redfleet yield), and the server serves until then.
func yields(w fleet.World, o operation.Options) (operation.Step, bool) {
	for _, g := range w.Spec.Spec.Groups {
		if !topology.Has(g.Topology, fleet.KindSentinel) || w.Groups[g.Name].Phase != fleet.PhaseServing {
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(w.Reports)) {
			id, stopped := stops(w, node, g.Name)
			if !stopped || !able(w, g.Name) || inUse(w, g.Name, node) {
				continue
			}
			r := operation.New(o.ID(), fmt.Sprintf("systemd on %s, which is to stop %s", node, id), w.Now, fleet.RequestFailover, []string{g.Name})
			r.Node, r.Within, r.Force = node, fleet.Duration(yieldsWhole), append(Soft(), fleet.ForceNoReturn)
			return operation.Step{Requests: []fleet.Request{r}}, true
		}
	}
	return operation.Step{}, false
}

// stops finds the master of a group on a node that is told to end, and not by redfleet. For one
// that ends already its agent asks for a failover.
func stops(w fleet.World, node, group string) (fleet.InstanceID, bool) {
	rec := w.Reports[node]
	for _, i := range rec.Report.Instances {
		if !rec.Alive || i.Group != group || !i.Unit.Stopping || i.Redis == nil || i.Redis.Role != fleet.RoleMaster || i.Redis.Ending {
			continue
		}
		return i.ID, slices.ContainsFunc(w.Goals[node].Instances, func(g fleet.InstanceGoal) bool { return g.ID == i.ID && g.Assigned == fleet.Running })
	}
	return "", false
}

// able: a replica goes on. Where all machines go down at once nobody takes over.
func able(w fleet.World, group string) bool {
	for _, rec := range w.Reports {
		for _, i := range rec.Report.Instances {
			if rec.Alive && i.Group == group && !i.Unit.Stopping && i.Redis != nil && i.Redis.Role == fleet.RoleReplica && i.Redis.Link == "up" {
				return true
			}
		}
	}
	return false
}

// inUse: an operation of the group is at work, or its master was to move away from the node just
// now. One that has not begun may wait, and so may one that lasts.
func inUse(w fleet.World, group, node string) bool {
	refused := 0
	var last fleet.Request
	for _, r := range w.Requests {
		switch {
		case !slices.Contains(r.Groups, group), r.Lasts(), r.Kind != fleet.RequestFailover && !operation.Begun(r):
			continue
		case r.Phase != fleet.RequestDone:
			return true
		case r.Node != node:
			continue
		}
		if r.Refused && w.Now.Sub(r.Since) < yieldAgain {
			refused++
		}
		if r.Since.After(last.Since) {
			last = r
		}
	}
	return last.ID != "" && w.Now.Sub(last.Since) < gapAfter(last, refused)
}

// gapAfter is how soon after a failover the next one may come: of so many that were refused in the
// last minute each waits for twice as long as the one before.
func gapAfter(r fleet.Request, refused int) time.Duration {
	var told Result
	_ = json.Unmarshal(r.Result, &told) // there is none where nobody had begun
	switch {
	case told.Lossy:
		return yieldAgain
	case r.Refused:
		return yieldRetry << max(0, refused-1)
	}
	return yieldTold
}
