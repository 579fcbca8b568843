package removal

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Purge returns the operation that deletes a removed group's data. Package plan passes it to the
// agents.
func Purge() operation.Kind {
	return operation.Kind{
		Name: fleet.RequestPurge, Phases: []fleet.RequestPhase{fleet.RequestBegun}, Next: purge, Brief: true, KeepsSpec: true,
		Limit: fleet.PurgeWithin, Patience: fleet.PurgeWithin,
		Words: func(r fleet.Request) string {
			return "the data of group " + strings.Join(r.Groups, ", ") + " is deleted"
		},
	}
}

// Purges returns the online and offline nodes that still have a group's data.
func Purges(w fleet.World, group string) (nodes, away []string) {
	nodes, away = []string{}, []string{}
	for _, node := range w.Left(group) {
		if w.Reports[node].Alive {
			nodes = append(nodes, node)
		} else {
			away = append(away, node)
		}
	}
	return nodes, away
}

func purge(w fleet.World, r fleet.Request, o operation.Options) (operation.Step, bool) {
	group := strings.Join(r.Groups, ", ")
	if slices.ContainsFunc(r.Groups, w.Has) {
		return operation.Finish(w, r, true, "the fleet has a group "+group+", and no more of its data is deleted")
	}
	if !operation.Begun(r) {
		return operation.Advance(w, r, fleet.RequestBegun, "")
	}
	nodes, away := Purges(w, group)
	if len(nodes) == 0 {
		outcome := "done: the data of group " + group + " is deleted"
		if len(away) > 0 {
			outcome += ", but not on " + strings.Join(away, ", ") + ", whose agent does not report; run it again when that is back"
		}
		return operation.Finish(w, r, false, outcome)
	}
	if o.Late {
		return operation.Finish(w, r, true, "data is still on "+strings.Join(nodes, ", ")+"; redfleet events says why, or the agent there is of the first release")
	}
	return operation.Wait(r, "waits for "+strings.Join(nodes, ", "))
}
