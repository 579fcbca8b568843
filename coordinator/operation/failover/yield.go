package failover

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

const (
	// yieldRetryAfterLeft is the retry delay after an attempt was left to Sentinel. The stopping server has
	// exited by then.
	yieldRetryAfterLeft = time.Minute
	// yieldRetry is the delay after an attempt that changed nothing. yieldReportDelay lets reports catch
	// up after a success.
	yieldRetry, yieldReportDelay = time.Second, 5 * time.Second
	// yieldRecoveryTimeout skips the wait for recovery: the old master is exiting, and the node's other
	// masters are queued.
	yieldRecoveryTimeout = time.Millisecond
)

// ChecksIgnoredWhenStopping returns the checks that a switchover ignores when the master is about to stop.
func ChecksIgnoredWhenStopping() []string {
	return []string{
		assess.CheckReports, assess.CheckInstances, assess.CheckLinks, assess.CheckOffsets, assess.CheckConfigRewrite, assess.CheckWritePath,
		assess.CheckWritable, assess.CheckPersistence, assess.CheckServices, assess.CheckDrift, assess.CheckSpread, assess.CheckCredentials,
		assess.CheckInSync, sentinel.CheckPeers, sentinel.CheckReach,
	}
}

// switchoverForStoppingMaster starts a switchover away from a master that systemd or a container runtime is stopping.
// The server keeps serving while `redfleet yield` waits for it.
func switchoverForStoppingMaster(state fleet.State, o operation.Options) (operation.Step, bool) {
	for _, g := range state.Spec.Spec.Groups {
		if !topology.Has(g.Topology, fleet.KindSentinel) || state.Groups[g.Name].Phase != fleet.PhaseServing {
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
			id, stopped := stoppingMaster(state, node, g.Name)
			if !stopped || !hasUsableReplica(state, g.Name) || inUse(state, g.Name, node) {
				continue
			}
			op := New(o.ID(), "the shutdown of "+string(id)+" on "+node, state.Now, g.Name)
			op.Code = fleet.CodeUnitStopping
			op.Node = node
			op.Within = fleet.Duration(yieldRecoveryTimeout)
			op.Force = append(ChecksIgnoredWhenStopping(), fleet.ForceNoReturn)
			return operation.Step{Operations: []fleet.Operation{op}}, true
		}
	}
	return operation.Step{}, false
}

// stoppingMaster returns the group's master on node if something other than redfleet is stopping it. If it
// is already shutting down, its agent requests the failover.
func stoppingMaster(state fleet.State, node, group string) (fleet.InstanceID, bool) {
	rec := state.Reports[node]
	for _, i := range rec.Report.Instances {
		if !rec.Alive || i.Group != group || !i.Unit.Stopping || i.Redis == nil || i.Redis.Role != fleet.RoleMaster || i.Redis.Ending {
			continue
		}
		return i.ID, slices.ContainsFunc(state.Goals[node].Instances, func(g fleet.InstanceGoal) bool { return g.ID == i.ID && g.Assigned == fleet.Running })
	}
	return "", false
}

// hasUsableReplica reports whether the group has a connected replica that is not stopping too.
func hasUsableReplica(state fleet.State, group string) bool {
	for _, rec := range state.Reports {
		for _, i := range rec.Report.Instances {
			if rec.Alive && i.Group == group && !i.Unit.Stopping && i.Redis != nil && i.Redis.Role == fleet.RoleReplica && i.Redis.Link == "up" {
				return true
			}
		}
	}
	return false
}

// inUse reports whether an active operation or a recent switchover from node blocks a new one.
// Long-lived and unstarted operations of other kinds do not, nor do those at a gate.
func inUse(state fleet.State, group, node string) bool {
	refused := 0
	var last fleet.Operation
	for _, op := range state.Operations {
		switch {
		case !slices.Contains(op.Groups, group), op.IsLongRunning(), op.Gate != "",
			op.Kind != fleet.OperationFailover && !operation.Begun(op):
			continue
		case op.Phase != fleet.OperationDone:
			return true
		case op.Node != node:
			continue
		}
		if op.Refused && state.Now.Sub(op.Since) < yieldRetryAfterLeft {
			refused++
		}
		if op.Since.After(last.Since) {
			last = op
		}
	}
	return last.ID != "" && state.Now.Sub(last.Since) < delayAfter(last, refused)
}

// delayAfter returns the minimum delay after switchover op. It doubles with each refusal in the last
// minute.
func delayAfter(op fleet.Operation, refused int) time.Duration {
	var result Result
	_ = json.Unmarshal(op.Result, &result) // empty if never started
	switch {
	case result.Lossy:
		return yieldRetryAfterLeft
	case op.Refused:
		return yieldRetry << max(0, refused-1)
	}
	return yieldReportDelay
}
