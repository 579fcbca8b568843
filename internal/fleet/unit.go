package fleet

// Unit is what a supervisor needs to run one instance.
type Unit struct {
	// Name is the instance's id.
	Name InstanceID
	// Argv is the binary's absolute path and arguments. It must never contain a password (promise
	// secrets-stay-secret).
	Argv []string
	// Dir is the working directory.
	Dir string
	// Notify is set if the process reports readiness and shutdown with sd_notify(3).
	Notify bool
	// Log is the file for stdout and stderr. Empty means the journal, if available.
	Log string
}

// UnitState is the activation state of a unit.
type UnitState string

// The states of a unit, by systemd's names.
const (
	UnitInactive UnitState = "inactive"
	UnitActive   UnitState = "active"
	UnitFailed   UnitState = "failed"
	// UnitActivating means that the start is queued or held by the boot fence, with no process yet.
	UnitActivating UnitState = "activating"
)

// UnitStatus is what a supervisor knows of a unit.
type UnitStatus struct {
	State UnitState `json:"state"`
	PID   int       `json:"pid,omitempty"`
	// Invocation changes with each start of the process.
	Invocation string `json:"invocation,omitempty"`
	// Exit describes the last exit ("exit status 1", "signal: killed"); empty while active or if
	// unknown.
	Exit string `json:"exit,omitempty"`
	// Stopping is set if the process is still running after a stop request. Redis refuses to exit
	// if it cannot save its data (hazard D2).
	Stopping bool `json:"stopping,omitempty"`
}
