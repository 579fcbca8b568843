package converge

import "github.com/redfleet/redfleet/internal/fleet"

// Origin describes the original unit, which runs an adopted instance until its next restart.
type Origin struct {
	Unit fleet.UnitStatus
	// Missing is set if the unit does not exist, and Gone if there is nothing to move, as on a
	// replacement host with the same node name.
	Missing, Gone bool
	// Masked is set if the unit is out of service, and GivesWay if its next start moves the
	// instance to redfleet's unit.
	Masked, GivesWay bool
}

// DataNames are a server's dbfilename, appenddirname and appendfilename.
type DataNames struct {
	RDB    string `json:"rdb,omitempty"`
	AOFDir string `json:"aof_dir,omitempty"`
	AOF    string `json:"aof,omitempty"`
}

// unmoved reports whether an adopted instance still belongs to its original unit.
func unmoved(g *fleet.InstanceGoal, in Instance) bool { return g.Adopted != nil && !in.Memory.Moved }

// planAdopted plans for an adopted instance that has not moved. It leaves the files of a running instance alone. GiveWay comes
// first, so that no start, including systemd's own, bypasses the move and finds an empty directory (hazard D1).
func planAdopted(g *fleet.InstanceGoal, in Instance, f Facts) ([]Step, why) {
	step := func(k Kind, reason string) ([]Step, why) {
		return []Step{{Kind: k, Instance: g.ID, Reason: reason}}, why{reason: reason}
	}
	if g.Assigned != fleet.Running {
		return nil, why{reason: "it was adopted and still runs under " + g.Adopted.Unit + "; restart that unit first to move the instance to redfleet's unit"}
	}
	runs := in.Unit.State == fleet.UnitActive
	switch {
	case in.Origin == nil:
		return nil, why{reason: "it was adopted from " + g.Adopted.Unit + ", but systemd is not available to query that unit"}
	case runs && !answers(g.Kind, in):
		return nil, why{reason: g.Adopted.Unit + " is running but not yet responding with the group password; it is left unchanged"}
	case in.Origin.Missing && !runs:
		return nil, why{reason: "it was adopted from " + g.Adopted.Unit + ", which no longer exists on this node; to move its files from " + g.Adopted.Dir +
			", run: redfleet takeover " + string(g.ID)}
	case in.Origin.Missing:
		return nil, why{} // systemd lists no drop-ins for a missing unit
	case !in.Origin.GivesWay && in.Unit.State != fleet.UnitActivating:
		steps, _ := step(GiveWay, "it will move to redfleet's unit at its next restart")
		return steps, why{}
	case runs:
		return maintainUnmoved(g, in, f), why{}
	case in.Unit.State == fleet.UnitActivating:
		return nil, why{reason: "systemd is starting " + g.Adopted.Unit + ", which moves the instance"}
	}
	return step(Move, g.Adopted.Unit+" is down: the instance moves to redfleet's unit")
}

// maintainUnmoved plans the changes to an instance that runs under its original unit: the priority of a replica that is
// behind, the spec's settings, and its turn in a rolling restart.
func maintainUnmoved(g *fleet.InstanceGoal, in Instance, f Facts) (steps []Step) {
	if g.Kind == fleet.KindRedis && (in.Memory.RaisePriority || in.Redis.Skipped || isBehind(in)) {
		steps = planEligibility(g, in, f)
	}
	switch {
	case in.Unit.Stopping:
	case g.Kind == fleet.KindRedis:
		steps = append(steps, planSettings(g, in)...)
	case g.Restart > in.Memory.Restarted && canSpareSentinel(g, in.Sentinel):
		steps = append(steps, Step{Kind: Restart, Instance: g.ID, Reason: "it is next to move to redfleet's unit"})
	}
	return steps
}

// maskOrigin plans disabling the original unit once the moved instance is running.
func maskOrigin(g *fleet.InstanceGoal, in Instance) []Step {
	o := in.Origin
	if g.Adopted == nil || o == nil || o.Missing || o.Masked || o.Unit.State == fleet.UnitActive || o.Unit.State == fleet.UnitActivating {
		return nil
	}
	return []Step{{Kind: MaskOrigin, Instance: g.ID, Reason: "the instance runs under redfleet's unit now"}}
}
