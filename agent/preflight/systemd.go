package preflight

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/agent/platform"
)

// minSystemd is the minimum version for the units and the package. The coordinator's dynamic user
// cannot read root's files, so it needs LoadCredential, and SetCredential for an optional secret.
// Other recent directives only add hardening.
const minSystemd = 247

// systemdFacts records whether systemd is running (sd_booted(3)) and its version.
type systemdFacts struct {
	booted  bool
	version string
}

func (in *Input) booted() bool { return len(in.glob("/run/systemd/system")) > 0 }

func gatherSystemd(ctx context.Context, in *Input) (systemdFacts, error) {
	f := systemdFacts{booted: in.booted()}
	if !f.booted || in.Systemd == nil {
		return f, nil
	}
	var err error
	f.version, err = in.Systemd(ctx)
	return f, err
}

func checkSystemd(in *Input, f systemdFacts) Finding {
	if !f.booted {
		if platform.For(in.Config).RequiresSystemd() {
			return fail(`boot the node with systemd; or set supervisor = "process" in agent.toml, as in a container`,
				"systemd is not running, but the instances are configured to run as its units")
		}
		return none("systemd is not running, and supervisor is %q", in.Config.Supervisor)
	}
	major, err := majorOf(f.version)
	switch {
	case err != nil:
		return warn("see systemctl --version", "%v", err)
	case major < minSystemd:
		return fail("upgrade the distribution to Debian 11, Ubuntu 22.04 or later",
			"systemd is version %s; the minimum is %d", f.version, minSystemd)
	}
	return ok("systemd %s", f.version)
}

// majorOf returns the major number of a version such as "252.30-1~deb12u2" or "v257".
func majorOf(version string) (int, error) {
	digits := strings.TrimPrefix(version, "v")
	if end := strings.IndexFunc(digits, func(r rune) bool { return r < '0' || r > '9' }); end >= 0 {
		digits = digits[:end]
	}
	n, err := strconv.Atoi(digits)
	if err != nil {
		return 0, fmt.Errorf("cannot parse the systemd version %q", version)
	}
	return n, nil
}
