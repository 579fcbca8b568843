package secrets

import (
	"io"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestSecretsAlongsideAnOlderRelease checks that certificates and users survive when older daemons
// write or store secrets without them.
func TestSecretsAlongsideAnOlderRelease(t *testing.T) {
	_, client := devconsultest.Connect(t, devconsul.Options{})
	log, key, keys, now := logrus.New(), errtest.Value(secret.GenerateKey()), fleet.KeysOf("shop"), time.Now()
	log.SetOutput(io.Discard)
	ca := errtest.Value(pki.NewAuthority(key, "shop", now))
	bare := fleet.Secret{Format: fleet.Format, Group: "main", GroupID: "M", Version: 2, Changed: 2, Recipient: key.Recipient(),
		Sealed: errtest.Value(secret.Encrypt(key.Recipient(), errtest.Value(secret.NewPassword("a-password-for-this-test"))))}
	withTLS, withUsers := bare, bare
	withTLS.TLS = &fleet.Certificates{Authority: ca.Record, Issuer: errtest.Value(ca.NewIssuer("main", key.Recipient(), now))}
	withUsers.Users = &fleet.Users{Change: 2}
	for stage, whole := range map[fleet.TLSStage]fleet.Secret{fleet.TLSOn: withTLS, fleet.TLSOff: withUsers} {
		c := &Cache{
			Log: log, Key: key, Keys: keys, Consul: client, Store: errtest.Value(state.Open(t.TempDir())), Effects: effect.New(nil),
			Now:           func() time.Time { now = now.Add(time.Minute); return now },
			ConsulAnswers: func() bool { return stage == fleet.TLSOff },
		}
		follows := func(sec fleet.Secret, version, keeps int, offers bool) {
			t.Helper()
			sec.Version = version
			errtest.Value(client.Txn(t.Context(), consul.Set(keys.Secret("main"), errtest.Value(records.Encode(sec)))))
			g := fleet.InstanceGoal{Group: "main", GroupID: "M", Assigned: fleet.Running, SecretVersion: version, TLS: fleet.TLSMode{Stage: stage}}
			goal := &fleet.Goal{Instances: []fleet.InstanceGoal{g}}
			errtest.Value(c.Password(t.Context(), g))
			kept, _, err := c.Store.Secret("main")
			if err != nil || kept.Version != keeps || kept.Lacks(whole) || c.Of(g).Lacks(whole) || (c.Newer(goal) != nil) != offers {
				t.Errorf("tls %s, version %d: it keeps %+v (%v), and offers %v", stage, version, kept, err, c.Newer(goal))
			}
		}
		errtest.Value(0, c.Store.SaveSecret(bare))
		follows(whole, 2, 2, false)
		follows(bare, 3, 2, true)
		follows(whole, 4, 4, false)
		follows(bare, 1, 4, true) // a restore
	}
}
