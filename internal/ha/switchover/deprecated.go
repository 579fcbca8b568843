package switchover

// DrillKind is drill.Kind. It is declared here because Target.Kind needs it, and package drill is in a higher layer.
type DrillKind string

// OnNode reports whether the drill must run as root on the master's node.
func (k DrillKind) OnNode() bool { return k == "kill" || k == "isolate" }

// Deprecated: Use OnNode.
func (k DrillKind) OnMachine() bool { return k.OnNode() }
