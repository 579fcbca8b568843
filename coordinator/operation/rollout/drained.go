package rollout

// drained has the group wait while one of its nodes may go down at any time.
func (g group) drained() (_ verdict, waits bool) {
	nodes := g.w.DrainedIn(g.rec.Name)
	if len(nodes) == 0 {
		return verdict{}, false
	}
	return g.wait(nodes[0]+" is drained", "redfleet undrain "+nodes[0]), true
}
