package agent

import (
	"crypto/rand"
	"testing"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// A copied volume can get its old address again. Its goal still has the addresses of the original's other members.
func TestContainerHoldsTheGoalOfAnotherKey(t *testing.T) {
	own, err := secret.GenerateKey()
	errtest.Must(t, err)
	lost, err := secret.GenerateKey()
	errtest.Must(t, err)
	password, err := secret.GeneratePassword(rand.Reader)
	errtest.Must(t, err)
	for name, c := range map[string]struct {
		key         secret.Key
		goalVersion int
		held        bool
	}{
		"its own key":                {own, 1, false},
		"another key":                {lost, 1, true},
		"another key and a new goal": {lost, 2, false},
	} {
		store, err := state.Open(t.TempDir())
		errtest.Must(t, err)
		stored := fleet.Secret{Group: "shop", GroupID: "id", Version: 1, Recipient: c.key.Recipient()}
		stored.Sealed, err = secret.Encrypt(stored.Recipient, password)
		errtest.Must(t, err)
		errtest.Must(t, store.SaveSecret(stored))
		cfg := specfile.AgentConfig{Supervisor: specfile.SupervisorContainer, Address: "127.0.0.1"}
		a := agent{environment: environment{cfg: cfg, key: own, store: store}, goal: &fleet.Goal{Instances: []fleet.InstanceGoal{{
			ID: "redis-shop-6379", Group: "shop", GroupID: "id", Assigned: fleet.Running, SecretVersion: c.goalVersion,
			Addr: fleet.Addr{Host: cfg.Address, Port: 6379}}}}}
		if reasons := a.holdMovedContainer().Reasons; len(reasons) > 0 != c.held {
			t.Errorf("%s: got the reasons %v, want held = %t", name, reasons, c.held)
		}
	}
}
