//go:build integration || long

package fleettest

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestManualPasswordIsReverted checks that reapplying the settings, or else a restart, repairs each kind of manual
// change of a password.
func TestManualPasswordIsReverted(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 2, withoutSentinels)
	replica := f.master(t)%2 + 1
	change := func(commands ...string) {
		t.Helper()
		cli(t, f, replica, redisPort, commands...)
		f.WaitFor(servingTimeout, "credentials fails", func(a fleet.Assessment) bool {
			return failsWith(a, assess.CheckCredentials, []string{node(replica)})
		})
	}
	repaired := func() {
		t.Helper()
		waittest.For(t, servingTimeout, "the password is restored", func() bool {
			server := f.Redis(replica)
			defer server.Close()
			info, err := server.Observe(t.Context())
			return err == nil && info.PasswordOK && info.MasterAuthOK
		})
		f.WaitFor(servingTimeout, "credentials passes", func(a fleet.Assessment) bool {
			return !failsWith(a, assess.CheckCredentials, nil)
		})
	}
	const disconnect = "CLIENT KILL TYPE normal" // the agent too
	for _, commands := range [][]string{
		{"CONFIG SET requirepass another", "CONFIG SET masterauth another"},
		{"ACL SETUSER default resetpass >another"},
		{"CONFIG SET requirepass another", "CONFIG REWRITE", disconnect},
	} {
		change(commands...)
		id := changeSettings(t, f, f.Spec(2, withoutSentinels))
		waittest.For(t, servingTimeout, "the operation is done", isDone(t, f, id))
		if op := f.state(t).Operations[id]; op.Refused || !strings.Contains(op.Outcome, "have their new settings") {
			t.Errorf("after %q: %s", commands, op.Outcome)
		}
		repaired()
	}
	change("CONFIG SET requirepass another", "CONFIG REWRITE", disconnect)
	kill(t, f, replica, fleet.KindRedis)
	repaired()
	waitEvent(t, f, servingTimeout, "is down (signal: killed)")
	if events := eventLines(t, f); !strings.Contains(events, "it received SIGKILL") {
		t.Errorf("no event has the cause of the exit:\n%s", events)
	}
}

// TestPasswordDriftIsReverted checks on_drift = "revert" with internal users, which may not change ACLs.
func TestPasswordDriftIsReverted(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 1, func(g *fleet.GroupSpec) {
		withoutSentinels(g)
		g.OnDrift, g.OwnUsers = fleet.OnDriftRevert, new(true)
	})
	for _, command := range []string{"CONFIG SET requirepass another", "ACL SETUSER default resetpass >another",
		`CONFIG SET requirepass ""`} {
		cli(t, f, 1, redisPort, command)
		waittest.For(t, servingTimeout, "only the group's password is accepted after "+command, func() bool {
			return !strings.Contains(cliTry(t, f, 1, redisPort, f.Password(), "PING"), "NOAUTH") &&
				strings.Contains(cliTry(t, f, 1, redisPort, "another", "PING"), "NOAUTH")
		})
	}
	waitEvent(t, f, servingTimeout, "reverted requirepass")
}
