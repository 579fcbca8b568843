package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withTLS takes a later stage than the record's from the reports, as after Consul was restored from a snapshot:
// a group never goes back towards clear unless an operator says so.
func withTLS(w fleet.World, rec fleet.Group, p *Plan) fleet.Group {
	was := rec.TLS
	for _, node := range nodes(w.Reports) {
		for _, i := range w.Reports[node].Report.Instances {
			if i.GroupID == rec.ID && i.TLS.Step > rec.TLS.Step {
				rec.TLS = i.TLS.Recorded()
			}
		}
	}
	if rec.TLS != was {
		p.Update = append(slices.DeleteFunc(p.Update, func(g fleet.Group) bool { return g.ID == rec.ID }), rec)
		p.Events = append(p.Events, fleet.Event{At: w.Now, Group: rec.Name, What: "the TLS of group " + rec.Name + " stays at the stage " + string(rec.TLS.Stage),
			Why: "its instances have that, and its record had lost it"})
	}
	return rec
}
