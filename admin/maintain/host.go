package maintain

// Host is what a host reports about itself, and about the last command that was started on it.
type Host struct {
	BootID string
	// ShuttingDown is also set while a shutdown is scheduled.
	ShuttingDown bool
	// Attempt identifies the command, and StartedIn is the boot ID at its start.
	Attempt, StartedIn string
	Running            bool
	// Status is the command's exit status, or nil if it has none.
	Status *int
}

// Rebooted reports whether the host has booted since the command started.
func (h Host) Rebooted() bool { return h.BootID != h.StartedIn }

// Step is what a host needs next.
type Step int

// The steps.
const (
	// AwaitCommand also applies to the command of an earlier attempt, so that two never run at once.
	AwaitCommand Step = iota
	AwaitReboot
	StartCommand
	// CommandFailed means that the command has ended with an error, or without an exit status.
	CommandFailed
	// OfferReboot means that the command has succeeded, and the host has not rebooted since.
	OfferReboot
	ReturnToService
)

// Next returns the host's next step in an attempt. It depends only on the host's state, so an interrupted run repeats
// neither a command nor a reboot, and a command that reboots the host causes no second reboot.
func (h Host) Next(attempt string) Step {
	switch {
	case h.Running:
		return AwaitCommand
	case h.ShuttingDown:
		return AwaitReboot
	case h.Attempt != attempt:
		return StartCommand
	case h.Status == nil || *h.Status != 0:
		return CommandFailed
	case h.Rebooted():
		return ReturnToService
	}
	return OfferReboot
}
