package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withTLS adopts a newer TLS stage from the members' reports, as after a Consul restore. A report
// cannot move the group closer to plaintext than both its record and its spec g.
func withTLS(w fleet.State, g fleet.GroupSpec, rec fleet.Group, p *Plan) fleet.Group {
	was := rec.TLS
	for _, node := range nodes(w.Reports) {
		for _, i := range w.Reports[node].Report.Instances {
			if i.GroupID != rec.ID || i.TLS.Step <= rec.TLS.Step {
				continue
			}
			made := AsMade(w, g, rec)
			if slices.Contains(slices.Concat(made.Nodes, made.Sentinel.Nodes), node) && (i.TLS.Stage.From(was.Stage) || i.TLS.Stage.From(g.TLS)) {
				rec.TLS = i.TLS.Recorded()
			}
		}
	}
	if rec.TLS != was {
		p.Update = append(slices.DeleteFunc(p.Update, func(u fleet.Group) bool { return u.ID == rec.ID }), rec)
		p.Events = append(p.Events, fleet.Event{At: w.Now, Group: rec.Name, What: "group " + rec.Name + " stays at TLS stage " + string(rec.TLS.Stage),
			Why: "its instances report that stage, and the group record was outdated"})
	}
	return rec
}
