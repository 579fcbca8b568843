package fleet

// What a master does if it is cut off from the rest of its group.
const (
	// OnIsolationPause pauses writes until the group confirms the master or replaces it.
	OnIsolationPause = "pause"
	// OnIsolationContinue keeps acknowledging writes, which are lost if the other nodes elect a successor.
	OnIsolationContinue = "continue"
)

// onIsolation validates on_isolation, whose default is stored as "".
func (v *validator) onIsolation(path string, g GroupSpec) {
	switch {
	case g.OnIsolation == "":
	case g.Topology != Sentinel:
		v.errorf(path, "on_isolation only applies with topology = %q; remove this line", Sentinel)
	default:
		v.oneOf(path, "on_isolation", g.OnIsolation, []string{OnIsolationPause, OnIsolationContinue})
	}
}
