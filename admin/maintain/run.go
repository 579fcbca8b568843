// Package maintain makes the decisions of `redfleet maintain`: where a run continues, what a host needs next, whether it
// may reboot, and where the masters belong at the end. Package deploy carries them out over SSH.
package maintain

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ResumeWithin is how long a stopped run can be continued. It is below a week, so that the next scheduled run skips no host.
const ResumeWithin = 72 * time.Hour

// Reboot says when a host is rebooted after the command.
type Reboot string

// The values of Reboot.
const (
	RebootNever    Reboot = "never"
	RebootAlways   Reboot = "always"
	RebootIfNeeded Reboot = "if-needed"
)

// Job identifies what a run does to each host. It is a digest, because a command can contain secrets.
func Job(command string, reboot Reboot) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(string(reboot)+"\n"+command)))
}

// Run is the stored progress of a run, which can span several invocations.
type Run struct {
	// Revision counts the writes, also those of earlier runs. The copy with the highest one is valid.
	Revision int       `json:"revision"`
	Updated  time.Time `json:"updated"`
	ID       string    `json:"id"`
	Job      string    `json:"job"`
	// Masters is their placement before the first drain.
	Masters []Master `json:"masters"`
	// Rebooted lists those hosts of Done that have rebooted.
	Done     []string `json:"done"`
	Rebooted []string `json:"rebooted"`
	Current  Visit    `json:"current,omitzero"`
	Finished bool     `json:"finished,omitempty"`
}

// Visit is the work on a host that has begun and is not done.
type Visit struct {
	Host string `json:"host"`
	// Attempt identifies the execution of the command on the host. It is empty if the command must run again.
	Attempt string `json:"attempt"`
	// Engines holds the host's engines before the command.
	Engines []Engine `json:"engines"`
}

// Unfinished reports whether r is a run that has stopped early.
func (r Run) Unfinished() bool { return r.ID != "" && !r.Finished }

// Continue returns the run that performs job on hosts after r, which may be the zero value. id is for a new run. A run
// that starts over keeps its drain, and begins with that host. why is set in that case.
func (r Run) Continue(id, job string, hosts []string, state fleet.State) (_ Run, why string) {
	if !r.Unfinished() {
		return Run{Revision: r.Revision, ID: id, Job: job, Masters: Masters(state)}, ""
	}
	if !slices.Contains(hosts, r.Current.Host) {
		r.Current = Visit{}
	}
	switch {
	case state.Now.Sub(r.Updated) > ResumeWithin:
		why = fmt.Sprintf("it stopped more than %.0f hours ago", ResumeWithin.Hours())
		if !r.OwnsDrain(state, r.Current.Host) { // an operator has taken over, and may have placed the masters
			r.Masters = Masters(state)
		}
	case r.Job != job:
		why = "it had another command or reboot flag"
	default:
		return r, ""
	}
	r.Job, r.Done, r.Rebooted, r.Current.Attempt = job, nil, nil, ""
	return r, why
}

// Pending returns the hosts that are not done, in the order of their turns.
func (r Run) Pending(hosts []string) (pending []string) {
	if r.Current.Host != "" {
		pending = append(pending, r.Current.Host)
	}
	for _, host := range hosts {
		if host != r.Current.Host && !slices.Contains(r.Done, host) {
			pending = append(pending, host)
		}
	}
	return pending
}

// Requester returns the name under which user submits the run's operations. A drain stores it, which is how
// OwnsDrain recognizes the run's own.
func (r Run) Requester(user string) string { return user + " (maintain " + r.ID + ")" }

// OwnsDrain reports whether the run has drained node, and nobody else has asked for that drain since.
func (r Run) OwnsDrain(state fleet.State, node string) bool {
	drain := state.Goals[node].Drained
	if drain == nil || !strings.HasSuffix(drain.By, r.Requester("")) {
		return false
	}
	for _, op := range state.Operations {
		byOther := op.Kind == fleet.OperationDrain && op.Node == node && op.Code != fleet.CodeMaintain
		if byOther && !op.Refused && op.Since.After(drain.At) {
			return false
		}
	}
	return true
}
