// Package rollout is the operation that starts the servers of groups that serve anew, with the
// directives of the spec: one server first, which has to stay well for a while, and then several groups at a
// time. In each group one server at a time, and a master only after it was moved.
package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Kind starts servers anew.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.RequestRollout, Phases: []fleet.RequestPhase{fleet.RequestCanary, fleet.RequestSoak, fleet.RequestWaves},
		Next: next, Inherits: true, Mends: true, Yields: yields, Undo: fleet.GroupSpec.WithSettingsOf,
		Words: func(r fleet.Request) string { return words(r) + togetherWords(r) },
	}
}

func words(r fleet.Request) string {
	if r.Rollout.Again {
		return "the servers of " + named(r.Groups) + " are started anew, one at a time"
	}
	return "the servers of " + named(r.Groups) + " get their new settings by a start, one at a time"
}

// mostNamed is how many groups a text names.
const mostNamed = 5

func named(groups []string) string {
	if len(groups) > mostNamed {
		return fmt.Sprintf("%d groups", len(groups))
	}
	return strings.Join(groups, ", ")
}

// progress has the groups of a rollout by how far they are. Those that were removed since are in none.
type progress struct {
	waiting, done  []string
	active, parked []group
}

func progressOf(w fleet.World, r fleet.Request) (p progress) {
	parts := w.Parts()
	for _, name := range r.Groups {
		switch rec := w.Groups[name]; {
		case !parts.Named(name) || rec.Phase != fleet.PhaseServing:
		case rec.Settings == nil || rec.Settings.Request != r.ID:
			p.waiting = append(p.waiting, name)
		case rec.Settings.Rolling == nil:
			p.done = append(p.done, name)
		case rec.Settings.Rolling.Parked:
			p.parked = append(p.parked, group{w: parts.Of(name), r: r, rec: rec})
		default:
			p.active = append(p.active, group{w: parts.Of(name), r: r, rec: rec})
		}
	}
	return p
}

func next(w fleet.World, r fleet.Request, o operation.Options) (operation.Step, bool) {
	p := progressOf(w, r)
	if r.Phase == fleet.RequestMade {
		return begin(w, r, p)
	}
	if r.Phase == fleet.RequestSoak {
		return soak(w, r)
	}
	if win, announced := r.Window(); announced {
		return together(w, r, o, win, p.parked)
	}
	if p.left() == 0 {
		return finish(w, r, p)
	}
	return waves(w, r, o, p)
}

func (p progress) left() int { return len(p.waiting) + len(p.active) + len(p.parked) }

// waves has the groups at work go on, and takes up another one where there is room.
func waves(w fleet.World, r fleet.Request, o operation.Options, p progress) (operation.Step, bool) {
	most, failures := r.Rollout.MaxUnavailable, r.Rollout.MaxFailures
	if r.Phase == fleet.RequestCanary {
		most, failures = 1, 0
	}
	mayEnd := r.Phase == fleet.RequestWaves || !slices.ContainsFunc(p.active, group.restarts)
	var due []operation.Step
	var waits, failed []string
	for _, g := range p.active {
		switch v := g.next(o, mayEnd); {
		case v.failed != "":
			failed = append(failed, g.rec.Name+": "+v.failed)
		case v.waits != "":
			waits = append(waits, g.rec.Name+": "+v.waits)
		default:
			due = append(due, v.step)
		}
	}
	switch {
	case len(failed) > failures:
		return halt(w, r, failed)
	case len(due) > 0:
		return due[0], true
	case len(p.waiting) > 0 && len(p.active) < most:
		return operation.Step{Requests: []fleet.Request{r}, Groups: []fleet.Group{takeUp(w, r, p.waiting[0])}}, true
	}
	unready := slices.IndexFunc(p.parked, func(g group) bool { return !g.ready() })
	switch {
	case unready >= 0 && len(p.active) < most:
		return p.parked[unready].park(false), true
	case len(waits) > 0:
		return operation.Wait(r, p.told(waits[0], len(failed)))
	case unready < 0 && len(p.parked) > 0 && len(p.waiting) == 0:
		return announce(w, r, p.parked)
	}
	return halt(w, r, failed) // all that is left waits behind groups that failed
}

func (p progress) told(waits string, failed int) string {
	all := len(p.done) + p.left()
	if all == 1 {
		return waits
	}
	parked := ""
	if len(p.parked) > 0 {
		parked = fmt.Sprintf(", %d have one server left", len(p.parked))
	}
	return fmt.Sprintf("%d of %d groups are done%s, %d failed; %s", len(p.done), all, parked, failed, waits)
}

// begin takes over the groups that earlier rollouts have too. Those in which one was at work are taken up at once,
// since a server of theirs may be down for its directives.
func begin(w fleet.World, r fleet.Request, p progress) (operation.Step, bool) {
	var earlier []fleet.Request
	for _, other := range operation.Open(w) {
		rest := slices.DeleteFunc(slices.Clone(other.Groups), func(name string) bool { return slices.Contains(r.Groups, name) })
		if other.Kind != fleet.RequestRollout || !operation.Begun(other) || len(rest) == len(other.Groups) {
			continue
		}
		if len(rest) == 0 {
			ended, _ := operation.Finish(w, other, true, "operation "+r.ID+" took over what was left of it")
			other = ended.Requests[0]
		} else {
			other.Groups = rest
		}
		earlier = append(earlier, other)
	}
	s, due := operation.Advance(w, r, fleet.RequestCanary, "")
	s.Requests = append(s.Requests, earlier...)
	for _, name := range p.waiting {
		if was := w.Groups[name].Settings; was != nil && was.Rolling != nil && !was.Rolling.Parked && len(s.Groups) < operation.AtOnce {
			s.Groups = append(s.Groups, takeUp(w, r, name))
		}
	}
	return s, due
}

// soak waits while the canary is well. After a halt the next server is the canary.
func soak(w fleet.World, r fleet.Request) (operation.Step, bool) {
	c := r.Canary
	if !slices.Contains(r.Groups, c.Group) || w.Groups[c.Group].Settings == nil { // it was taken over, or removed
		r.Canary = fleet.Canary{}
		return operation.Advance(w, r, fleet.RequestCanary, "")
	}
	g := group{w: w, r: r, rec: w.Groups[c.Group]}
	ill, _ := g.ill(c.Node)
	if ill == "" && g.starts(c.Node) != c.Invocation {
		ill = "the server on " + c.Node + " has ended once more"
	}
	if ill != "" {
		r.Phase, r.Canary = fleet.RequestCanary, fleet.Canary{}
		return halt(w, r, []string{c.Group + ": " + ill})
	}
	if gate, closed := g.after(c.Node); closed != "" {
		return worse(w, r, gate, closed)
	}
	if !c.Worse.IsZero() {
		r.Canary.Worse = time.Time{}
		return operation.Step{Requests: []fleet.Request{r}}, true
	}
	if w.Now.Sub(r.Since) < r.Rollout.Soak.Std() {
		return operation.Wait(r, fmt.Sprintf("%s: the server on %s has to stay well for %s", c.Group, c.Node, r.Rollout.Soak))
	}
	r.Canary = fleet.Canary{}
	return operation.Advance(w, r, fleet.RequestWaves, "")
}

// worseFor is how long a gate may be closed in the soak: a few of the agents' measurements.
const worseFor = 15 * time.Second

// worse holds the soak's end up, and halts where it lasts. The canary stays the same then, and soaks anew after a
// resume. A save may take longer: it is the server's own work, and slows any disk.
func worse(w fleet.World, r fleet.Request, gate fleet.Gate, closed string) (operation.Step, bool) {
	was, why := r.Canary.Worse, r.Canary.Group+": "+closed
	r.Canary.Worse = cmp.Or(was, w.Now)
	lasts := w.Now.Sub(r.Canary.Worse) >= worseFor
	if gate == fleet.GateSave {
		r.Canary.Worse, lasts = time.Time{}, false
	}
	if lasts || w.Now.Sub(r.Since) >= r.Rollout.Soak.Std()+r.Rollout.Deadline.Std() {
		return halt(w, r, []string{why})
	}
	if r.Canary.Worse.Equal(was) {
		return operation.Wait(r, why)
	}
	return operation.Step{Requests: []fleet.Request{r}}, true
}

func halt(w fleet.World, r fleet.Request, failed []string) (operation.Step, bool) {
	r.Canary.Worse = time.Time{}
	why := strings.Join(failed[:min(len(failed), mostNamed)], "; ")
	if len(failed) > mostNamed {
		why += fmt.Sprintf("; and %d more, which redfleet events names", len(failed)-mostNamed)
	}
	back := "; redfleet spec revert takes the change back,"
	if r.Rollout.Again {
		back = ";"
	}
	s, due := operation.Halt(r, why+back+" redfleet operations resume goes on")
	for _, one := range failed {
		name, reason, _ := strings.Cut(one, ": ")
		e := operation.Event(w, name, r, "operation "+r.ID+" has halted", reason)
		e.SharedWhy = false // the reason is about this group only
		s.Events = append(s.Events, e)
	}
	return s, due
}

func finish(w fleet.World, r fleet.Request, p progress) (operation.Step, bool) {
	outcome := "done: the servers of " + cmp.Or(named(p.done), "no group") + " run with the settings of the spec"
	if left := slices.DeleteFunc(slices.Clone(r.Groups), func(name string) bool { return slices.Contains(p.done, name) }); len(left) > 0 {
		outcome += "; left out, not serving by now: " + named(left)
	}
	return operation.Finish(w, r, len(p.done) == 0, outcome+switchedWords(r))
}
