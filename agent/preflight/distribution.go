package preflight

import (
	"context"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/internal/escape"
)

// distroFact describes the distribution's own Redis units (hazard E2).
type distroFact struct {
	findings []distro.Finding
	err      error
}

// inspectDistro inspects the distribution's units under systemd. The checks share the result,
// because concurrent probes would count each other as clients.
func (in *Input) inspectDistro(ctx context.Context) distroFact {
	if !in.booted() {
		return distroFact{}
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	findings, err := distro.Survey(ctx)
	return distroFact{findings, err}
}

// unitToDisable returns the unit that the agent will stop and mask to free port, or "".
func (f distroFact) unitToDisable(port int) string {
	for _, u := range f.findings {
		if u.Verdict == distro.TakeOut && slices.Contains(u.Ports, port) {
			return u.Unit
		}
	}
	return ""
}

func gatherDistro(_ context.Context, in *Input) (distroFact, error) { return in.distro, in.distro.err }

func checkDistro(in *Input, f distroFact) Finding {
	var wanted, used, unused []string
	do := ""
	for _, u := range f.findings {
		message := u.Unit + ": " + u.Found
		switch {
		case u.Verdict == distro.Refuse && in.Plan.wants(u.Ports):
			wanted = append(wanted, message)
			do = u.Do
		case u.Verdict == distro.Refuse:
			used = append(used, message)
			do = u.Do
		case u.Verdict == distro.TakeOut && in.Unattended && in.Plan.wants(u.Ports):
			// The agent has just tried to mask it, and tries again only while preflight fails.
			wanted = append(wanted, u.Unit+": it is unused, but has not been stopped and masked yet")
			do = "the agent keeps trying; if this persists, run systemctl mask --now " + escape.Shell(u.Unit)
		case u.Verdict == distro.TakeOut:
			unused = append(unused, u.Unit)
		}
	}
	switch {
	case !in.booted():
		return none("systemd is not running, so there are no units to check")
	case len(wanted) > 0:
		return fail(do, "%s", strings.Join(append(wanted, used...), "; "))
	case len(used) > 0:
		return warn(do, "%s; not on a port that redfleet needs", strings.Join(used, "; "))
	case len(unused) > 0:
		return ok("%s: unused; the agent stops and masks it before it installs an instance", strings.Join(unused, ", "))
	}
	if len(f.findings) == 0 {
		return ok("no units found")
	}
	return ok("%d found, none running or enabled at boot", len(f.findings))
}

// wants reports whether a planned instance uses any of the ports.
func (p Plan) wants(ports []int) bool {
	for _, i := range p.Instances {
		for _, port := range i.Ports {
			if slices.Contains(ports, port) {
				return true
			}
		}
	}
	return false
}
