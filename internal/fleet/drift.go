package fleet

// Policies for a setting that was changed manually on a server or sentinel.
const (
	// OnDriftLeave reports the change and keeps it. WithDefaults normalizes this value to "".
	OnDriftLeave = "leave"
	// OnDriftRevert makes the agent revert the change.
	OnDriftRevert = "revert"
)

// Drifted is a setting whose live value differs from the desired one.
type Drifted struct {
	Name string `json:"name"`
	Is   string `json:"is"`
	Want string `json:"want"`
	// Left is the reason why it was not reverted despite OnDriftRevert.
	Left string `json:"left,omitempty"`
}

func (v *validator) onDrift(path string, g GroupSpec) {
	if g.OnDrift != "" {
		v.oneOf(path, "on_drift", g.OnDrift, []string{OnDriftLeave, OnDriftRevert})
	}
}
