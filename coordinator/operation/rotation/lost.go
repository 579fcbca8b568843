package rotation

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// own mends what Consul has lost of a rotation.
func own(w fleet.World, o operation.Options) (operation.Step, bool) {
	if s, due := takeBack(w, o); due {
		return s, true
	}
	return resume(w, o)
}

// takeBack writes a secret that a member of its group has kept, and Consul has not: it was restored
// from a snapshot from before a rotation.
func takeBack(w fleet.World, o operation.Options) (operation.Step, bool) {
	var nodes []string
	for node, r := range w.Reports {
		if r.Report.Newer != nil {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	for _, node := range nodes {
		kept := *w.Reports[node].Report.Newer
		rec := w.Groups[kept.Group]
		member := slices.ContainsFunc(w.Goals[node].Instances, func(g fleet.InstanceGoal) bool { return g.GroupID == rec.ID && g.Assigned == fleet.Running })
		if !member || kept.GroupID != rec.ID || kept.Version <= rec.CredentialsVersion {
			continue
		}
		if _, err := o.Secrets.Reseal(kept, kept.Recipient); err != nil { // nobody here could open it
			continue
		}
		s := operation.Step{Events: []fleet.Event{{At: w.Now, Group: kept.Group, Node: node, What: "the secret of group " + kept.Group + " is taken back from " + node,
			Why: "Consul had an older one: it was restored from a snapshot from before a rotation"}}}
		put(&s, w, kept)
		if kept.TLS != nil {
			s.Groups[0].Certified, _ = o.Certifier.Summary(kept)
		}
		return s, true
	}
	return operation.Step{}, false
}

// resume goes on with a rotation whose operation is lost, so that no second password stays. Its grace
// counts anew.
func resume(w fleet.World, o operation.Options) (operation.Step, bool) {
	two := map[string]bool{}
	for name, rec := range w.Groups {
		if (rec.TwoPasswords || len(rec.Roster.Rotating) > 0) && serves(w, name) && !w.Rotates(name) {
			two[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(two)) {
		if sec, err := o.Secrets.Of(name); err == nil {
			var how fleet.Rotation
			if rec := w.Groups[name]; !rec.TwoPasswords {
				how.User = rec.Roster.Rotating[0]
			}
			sec, _ = sec.OfUser(how.User)
			how.Back, how.Grace = sec.Back, sec.Grace
			r := operation.New(o.ID(), "the coordinator", w.Now, how.Kind(), []string{name})
			r.Rotation = how
			return operation.Advance(w, r, phaseOf(sec), "")
		}
	}
	return operation.Step{}, false
}
