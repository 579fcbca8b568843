package adoption

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// The phases in which an adopted group leaves sentinels that watch other masters too.
const (
	// Joining: its own sentinels start beside the shared ones, one at a time.
	Joining fleet.RequestPhase = "joining"
	// Sharing: both watch it, until an operator says that no client needs the shared ones.
	Sharing fleet.RequestPhase = "sharing"
	// Parting: the shared ones stop watching it, one at a time.
	Parting fleet.RequestPhase = "parting"
)

// Unshare gives an adopted group sentinels of its own. The coordinator begins it for each group whose record is not
// through with that, so also after records were lost. It stays open while the sentinels are shared, and so holds up
// what would change the group's members or password behind their back.
//
// The voters change by one at a time, and only when all have the same list: any majority of the list before then has a
// sentinel in common with any majority of the list after, so that no two win one epoch.
func Unshare() operation.Kind {
	return operation.Kind{
		Name: fleet.RequestUnshare, Phases: []fleet.RequestPhase{Joining, Sharing, Parting}, Next: unshare, Own: begin, KeepsSpec: true,
		Words: func(r fleet.Request) string { return "group " + group(r) + " leaves the shared sentinels" },
	}
}

// Unsharing finds the operation of a group that is open.
func Unsharing(w fleet.World, name string) (fleet.Request, bool) {
	for _, r := range operation.Open(w) {
		if r.Kind == fleet.RequestUnshare && group(r) == name {
			return r, true
		}
	}
	return fleet.Request{}, false
}

func begin(w fleet.World, o operation.Options) (operation.Step, bool) {
	for _, name := range slices.Sorted(maps.Keys(w.Groups)) {
		shared := w.Groups[name].Adopted.Sharing()
		if len(shared.Watching()) == 0 {
			continue
		}
		if _, open := Unsharing(w, name); open {
			continue
		}
		r := operation.New(o.ID(), "coordinator", w.Now, fleet.RequestUnshare, []string{name})
		if len(shared.Left) > 0 { // which was agreed to
			return operation.Advance(w, r, Parting, "")
		}
		return operation.Advance(w, r, Joining, "")
	}
	return operation.Step{}, false
}

func unshare(w fleet.World, r fleet.Request, _ operation.Options) (operation.Step, bool) {
	rec := w.Groups[group(r)]
	if rec.Adopted.Sharing() == nil {
		return operation.Finish(w, r, true, "the group is no more, or shares no sentinels")
	}
	v, waits := voteOf(w, rec)
	if r.Phase == Sharing && r.Agreed == "" && waits == "" {
		return operation.Wait(r, fmt.Sprintf("give its clients the sentinels on port %d, then: redfleet adopt %s --leave-shared", v.goal.Sentinels[0].Addr.Port, rec.Name))
	}
	if waits == "" {
		waits = v.unsettled()
	}
	if waits != "" {
		return operation.Wait(r, waits)
	}
	shared := *rec.Adopted.Shared
	switch {
	case shared.Joining():
		nodes := v.inTurn(shared.Joined)
		node := nodes[len(nodes)-1]
		shared.Joined = append(slices.Clone(shared.Joined), node)
		return change(w, r, rec, &shared, "its own sentinel on "+node+" joins the shared ones")
	case r.Phase == Joining:
		return operation.Advance(w, r, Sharing, "")
	case r.Phase != Parting:
		return operation.Advance(w, r, Parting, "")
	case len(shared.Watching()) > 0:
		node := v.inTurn(shared.Left)[0]
		shared.Left = append(slices.Clone(shared.Left), node)
		return change(w, r, rec, &shared, "the shared sentinel on "+node+" is to watch it no more")
	}
	return end(w, r, rec, v)
}

// end keeps the list of the shared sentinels where one could not be asked: its agent sees to it when it is back.
func end(w fleet.World, r fleet.Request, rec fleet.Group, v vote) (operation.Step, bool) {
	outcome := "its own sentinels alone watch " + rec.Name
	for _, m := range rec.Adopted.Shared.Sentinels {
		if v.sharedView(m.Node) == nil {
			return operation.Finish(w, r, false, outcome+"; the shared one on "+m.Node+" does not answer, and is told when it is back")
		}
	}
	s, _ := operation.Finish(w, r, false, outcome)
	return change(w, s.Requests[0], rec, nil, "its own sentinels alone watch it")
}

func change(w fleet.World, r fleet.Request, rec fleet.Group, shared *fleet.Shared, what string) (operation.Step, bool) {
	marks := *rec.Adopted
	marks.Shared, rec.Adopted, r.Waits = shared, &marks, ""
	told := operation.Event(w, rec.Name, r, "group "+rec.Name+": "+what, "it leaves the sentinels that it shared with other masters")
	return operation.Step{Requests: []fleet.Request{r}, Groups: []fleet.Group{rec}, Events: []fleet.Event{told}}, true
}
