// Package settings is the operation that brings changed directives to the servers of groups that
// serve.
package settings

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
)

// settlesWithin is how long a request waits for servers to take changed settings. One that
// has not by then gets them all the same, and the outcome says when.
const settlesWithin = 30 * time.Second

// Kind brings changed directives to the servers of groups that serve.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.RequestSettings, Phases: []fleet.RequestPhase{fleet.RequestBegun}, Next: next, Brief: true, Limit: settlesWithin,
		Undo: fleet.GroupSpec.WithSettingsOf,
		Words: func(r fleet.Request) string {
			return "the servers of " + strings.Join(r.Groups, ", ") + " get their new settings"
		},
	}
}

func next(w fleet.World, r fleet.Request, o operation.Options) (operation.Step, bool) {
	switch groups, others := serving(w, r); {
	case r.Phase == fleet.RequestMade && slices.ContainsFunc(groups, w.RolledOut):
		return leaveToRollout(w, r)
	case len(groups) == 0:
		return operation.Finish(w, r, true, "not serving by now: "+strings.Join(others, ", ")+"; nothing was changed")
	case r.Phase == fleet.RequestMade:
		return beginChange(w, r, groups)
	default:
		return settled(w, r, groups, others, o.Late)
	}
}

// leaveToRollout takes the groups out that a rollout has too: their spec can have directives by now that only
// a start brings, and the rollout brings all of them.
func leaveToRollout(w fleet.World, r fleet.Request) (operation.Step, bool) {
	rest := slices.DeleteFunc(slices.Clone(r.Groups), w.RolledOut)
	if len(rest) == 0 {
		return operation.Finish(w, r, false, "left to the rollout that has "+strings.Join(r.Groups, ", ")+" too")
	}
	r.Groups = rest
	return operation.Step{Requests: []fleet.Request{r}}, true
}

// serving are the groups of a request whose servers can get settings, and the others: they
// were removed since, or are made anew, and hold up nobody.
func serving(w fleet.World, r fleet.Request) (groups, others []string) {
	for _, name := range r.Groups {
		if _, named := w.Spec.Spec.Group(name); named && w.Groups[name].Phase == fleet.PhaseServing {
			groups = append(groups, name)
		} else {
			others = append(others, name)
		}
	}
	return groups, others
}

// beginChange puts the settings of the spec into the groups' records, from where the goals
// get them (package plan).
func beginChange(w fleet.World, r fleet.Request, groups []string) (operation.Step, bool) {
	spec := w.Spec.Spec.WithDefaults()
	s, due := operation.Advance(w, r, fleet.RequestBegun, "")
	for _, name := range groups {
		g, _ := spec.Group(name)
		rec := w.Groups[name].WithNodeTimeout(g)
		next := g.WithDurability()
		was := plan.AsMade(w, g, rec).Config
		rec.Settings = &fleet.Settings{Change: plan.NextSettings(w, rec), Request: r.ID, Config: next,
			MasterFirst: redisconf.LessMemory(was.Value("maxmemory"), next.Value("maxmemory"))}
		s.Groups = append(s.Groups, rec)
		s.Events = append(s.Events, operation.Event(w, name, r, "the servers of group "+name+" get changed settings", "an operator asked for it: operation "+r.ID))
	}
	return s, due
}

// settled ends the request when each server that runs has its settings, or said why not.
func settled(w fleet.World, r fleet.Request, groups, others []string, late bool) (operation.Step, bool) {
	var asked, waits, refused []string // asked have their goal
	later := map[string][]string{}
	for _, name := range groups {
		rec := w.Groups[name]
		if rec.Settings == nil {
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(w.Goals)) {
			for _, i := range w.Goals[node].Instances {
				if i.GroupID != rec.ID || i.Kind != fleet.KindRedis || i.Assigned != fleet.Running {
					continue
				}
				server := fmt.Sprintf("%s on %s", i.ID, node)
				switch {
				case i.Settings < rec.Settings.Change:
					waits = append(waits, server)
				case !plan.Took(w, node, i.ID, rec.Settings.Change):
					asked = append(asked, server)
				}
				report := w.Reports[node].Report
				switch rep := report.Instance(i.ID); {
				case rep == nil || rep.Redis == nil || rep.Redis.Settings < rec.Settings.Change:
					when := gets(w, node, rep)
					later[when] = append(later[when], server)
				case rep.Redis.SettingsError != "":
					refused = append(refused, server+": "+rep.Redis.SettingsError)
				}
			}
		}
	}
	if waits = append(asked, waits...); len(waits) > 0 && !late {
		return operation.Wait(r, "waits until "+waits[0]+" has them")
	}
	verb := "have"
	if len(later) > 0 {
		verb = "get"
	}
	outcome := fmt.Sprintf("done: the servers of %s %s their new settings", strings.Join(groups, ", "), verb)
	if len(others) > 0 {
		outcome += "; left out, not serving by now: " + strings.Join(others, ", ")
	}
	if len(refused) > 0 {
		outcome += "; refused by " + strings.Join(refused, "; ")
	}
	for _, when := range slices.Sorted(maps.Keys(later)) {
		outcome += "; " + when + ": " + strings.Join(later[when], ", ")
	}
	s, due := operation.Finish(w, r, len(refused) > 0, outcome)
	for _, name := range groups {
		s.Events = append(s.Events, operation.Event(w, name, r, "operation "+r.ID+" is done", strings.TrimPrefix(outcome, "done: ")))
	}
	return s, due
}

// gets says when a server that lacks its new settings gets them. While it runs it does so
// from an agent that can change them, and not before an adopted one has moved.
func gets(w fleet.World, node string, rep *fleet.InstanceReport) string {
	report := w.Reports[node]
	switch {
	case !report.Alive || w.Silence(node) != "":
		return "not heard of, and get them when they are back"
	case rep != nil && rep.Unit.State == fleet.UnitActive && rep.Under == "" && report.Report.TellsSettings():
		return "late, and get them while they run"
	}
	return "get them with their next start"
}
