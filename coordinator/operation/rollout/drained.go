package rollout

// drained makes the group wait while it has a drained node, which may go down at any time.
func (g group) drained() (_ decision, waits bool) {
	nodes := g.w.DrainedIn(g.rec.Name)
	if len(nodes) == 0 {
		return decision{}, false
	}
	return g.wait(nodes[0]+" is drained", "redfleet undrain "+nodes[0]), true
}
