//go:build sim

package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// securityScenarios are undisturbed sequences of changes to passwords, users and TLS.
var securityScenarios = map[string]string{
	"passwords": `at 8s: rotate-password other=30s for=5s
		at 12s: rotate-password target=revert for=5s
		at 22s: rotate-password for=5s`,
	"users": `at 8s: change-users target=2 for=5s
		at 13s: rotate-user for=5s
		at 15s: rotate-password for=5s
		at 28s: change-users target=1 for=5s`,
	"tls": `at 8s: change-tls target=on for=5s
		at 12s: issue-certificate for=5s
		at 22s: new-issuer for=5s
		at 25s: revoke-certificate for=5s`,
	"tls and back": `at 6s: change-tls target=on for=5s
		at 7s: change-users for=5s
		at 24s: change-tls target=off for=5s
		at 25s: change-users target=0 for=5s`,
}

// TestSecurityChanges checks that proxy clients see no errors during securityScenarios.
func TestSecurityChanges(t *testing.T) {
	for name, events := range securityScenarios {
		for topology, line := range map[string]string{"group": "", "cluster": "cluster nodes=3"} {
			t.Run(name+" in a "+topology, func(t *testing.T) {
				s, err := ParseSchedule(fmt.Sprintf("seed 1 plain=false persist=true evidence=true\n%s\nproxies first=n2\nat 1s: apply\n%s", line, events))
				errtest.Must(t, err)
				r := run(t, s, false)
				if len(r.Violations) > 0 {
					t.Errorf("%s\n%s", strings.Join(r.Violations, "\n"), s)
				}
				for _, kind := range securityKinds() {
					if got, want := r.Coverage.Faults[kind], strings.Count(events, ": "+string(kind)+" "); got != want {
						t.Errorf("%s was accepted %d times, want %d", kind, got, want)
					}
				}
			})
		}
	}
}
