package fleet

// What becomes of a setting that somebody changed by hand on a server or a sentinel.
const (
	// OnDriftLeave: it is shown, and stays. A spec with its defaults says so by an empty value.
	OnDriftLeave = "leave"
	// OnDriftRevert: the instance's agent sets it back.
	OnDriftRevert = "revert"
)

// Drifted is a setting whose live value is not the one that it is to have.
type Drifted struct {
	Name string `json:"name"`
	Is   string `json:"is"`
	Want string `json:"want"`
	// Left says why it is not set back in a group that asks for that.
	Left string `json:"left,omitempty"`
}

func (v *validator) onDrift(path string, g GroupSpec) {
	if g.OnDrift != "" {
		v.oneOf(path, "on_drift", g.OnDrift, []string{OnDriftLeave, OnDriftRevert})
	}
}
