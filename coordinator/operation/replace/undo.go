package replace

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// New returns the operation that carries out p.
func New(id, by string, now time.Time, p Plan) fleet.Operation {
	op := operation.New(id, by, now, fleet.OperationReplace, p.Touched())
	op.Node, op.With = p.Node, p.With
	return op
}

// undo restores a group's previous members.
func undo(is, was fleet.GroupSpec) fleet.GroupSpec {
	is.Nodes, is.Sentinel.Nodes = was.Nodes, was.Sentinel.Nodes
	is.Sentinel.Quorum, is.Prefer = was.Sentinel.Quorum, was.Prefer
	if len(is.PreferredMaster.Nodes) > 0 && len(was.PreferredMaster.Nodes) > 0 {
		is.PreferredMaster.Nodes = was.PreferredMaster.Nodes
	}
	return is
}

// NewSpec returns rec with p applied, to be written in the same transaction as the operation.
func NewSpec(rec fleet.SpecRecord, p Plan) fleet.SpecRecord {
	rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
	for i, g := range rec.Spec.Groups {
		for _, c := range p.Groups {
			if c.After.Name != g.Name {
				continue
			}
			g.Nodes, g.Sentinel.Nodes = c.After.Nodes, c.After.Sentinel.Nodes
			g.Sentinel.Quorum, g.Prefer = c.After.Sentinel.Quorum, c.After.Prefer
			g.PreferredMaster = c.After.PreferredMaster
			rec.Spec.Groups[i] = g
		}
	}
	return rec
}
