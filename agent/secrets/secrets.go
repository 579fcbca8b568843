// Package secrets keeps the decrypted secret of each group on the node, and fetches newer versions from Consul.
package secrets

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Timeout and retry interval for fetching a newer secret, which blocks the main loop.
const (
	secretTimeout = 2 * time.Second
	secretRetry   = 3 * time.Second
)

// LabelSave labels writing an encrypted secret to disk.
const LabelSave effect.Label = "agent: keep the sealed secret"

// Cache holds the secrets. Only the agent's main loop may use it.
type Cache struct {
	Key     secret.Key
	Store   *state.Store
	Consul  *consul.Client
	Keys    fleet.Keys
	Effects effect.Runner
	Log     logrus.FieldLogger
	Now     func() time.Time
	// ConsulAnswers reports whether Consul has delivered the node's goal.
	ConsulAnswers func() bool

	// groups holds the secrets by group ID.
	groups map[string]groupSecret
}

// groupSecret holds a group's decrypted passwords.
type groupSecret struct {
	state.Passwords
	// failedAt and failure are the time and error of the last failed fetch.
	failedAt time.Time
	failure  string
	// onDisk is set if Consul has not been queried since loading from disk. stripped is set if a
	// fetch failed with errStripped.
	onDisk, stripped bool
}

var (
	errStripped = errors.New("the secret in Consul has lost its certificates or users")
	errNotNewer = errors.New("the secret in Consul is no more complete than the local copy")
)

// Of returns the group's secret as of the last call of Password. Its Version is 0 if there is none.
func (c *Cache) Of(g fleet.InstanceGoal) state.Passwords { return c.groups[g.GroupID].Passwords }

// OwnUsers returns which of redfleet's own ACL users the group has.
func (c *Cache) OwnUsers(g fleet.InstanceGoal) fleet.OwnUsers { return c.Of(g).OwnUsers() }

// Password returns the group's password at the goal's version, or the previous password until that
// is available. The encrypted secret is cached on disk, so a restart does not need Consul.
func (c *Cache) Password(ctx context.Context, g fleet.InstanceGoal) (secret.Password, error) {
	s := c.groups[g.GroupID]
	if s.Version == 0 {
		var err error
		s.Passwords, err = c.Store.Passwords(c.Key, g)
		s.onDisk = s.Version > 0
		if s.Version == 0 && (err == nil || errors.Is(err, secret.ErrWrongKey)) { // the key was rotated while the agent was down
			var unfetched error
			s.Passwords, unfetched = c.fetchSecret(ctx, g, fleet.Secret{})
			if unfetched == nil || err == nil {
				err = unfetched
			}
		}
		if err != nil {
			return secret.Password{}, err
		}
	}
	if (s.Version < g.SecretVersion || s.Version == g.SecretVersion && c.secretIncomplete(g, s)) &&
		c.Now().Sub(s.failedAt) > secretRetry {
		s = c.refreshSecret(ctx, g, s)
	}
	if c.groups == nil {
		c.groups = map[string]groupSecret{}
	}
	c.groups[g.GroupID] = s
	return s.Shown, nil
}

func (c *Cache) refreshSecret(ctx context.Context, g fleet.InstanceGoal, s groupSecret) groupSecret {
	ctx, cancel := context.WithTimeout(ctx, secretTimeout)
	defer cancel()
	next, err := c.fetchSecret(ctx, g, s.Secret)
	s.onDisk = false
	if errors.Is(err, errNotNewer) && !c.secretIncomplete(g, s) {
		return s
	}
	if err == nil {
		next.Issuer = s.Issuer.Follow(next.Issuer)
		return groupSecret{Passwords: next}
	}
	if err.Error() != s.failure {
		c.Log.WithError(err).Warnf("group %s keeps using version %d of its secret", g.Group, s.Version)
	}
	s.failedAt, s.failure, s.stripped = c.Now(), err.Error(), s.stripped || errors.Is(err, errStripped)
	return s
}

// fetchSecret reads the group's secret from Consul and stores it, unless it cannot be decrypted or
// lacks parts of had.
func (c *Cache) fetchSecret(ctx context.Context, g fleet.InstanceGoal, had fleet.Secret) (none state.Passwords, err error) {
	key := c.Keys.Secret(g.Group)
	e, found, err := c.Consul.Get(ctx, key)
	if err != nil {
		return none, fmt.Errorf("cannot read the secret of group %s: %w", g.Group, err)
	}
	if !found {
		return none, fmt.Errorf("Consul has no secret for group %s", g.Group)
	}
	sec, err := records.Decode[fleet.Secret](key, e.Value)
	if err != nil {
		return none, err
	}
	if sec.GroupID != g.GroupID || sec.Version < g.SecretVersion {
		return none, fmt.Errorf("the secret in Consul is version %d of group %s, but the goal requires version %d of %s",
			sec.Version, sec.GroupID, g.SecretVersion, g.GroupID)
	}
	if sec.Lacks(had) {
		return none, errStripped
	}
	if sec.Version == had.Version && !had.Lacks(sec) {
		return none, errNotNewer
	}
	p, err := state.OpenSecret(c.Key, sec)
	if err != nil {
		return none, err
	}
	if err := c.Effects.Do(ctx, LabelSave, func(context.Context) error { return c.Store.SaveSecret(sec) }); err != nil {
		return none, err
	}
	return p, nil
}

// Credentials returns the credentials that a step needs besides the group's password.
func (c *Cache) Credentials(g fleet.InstanceGoal) apply.Rotated {
	return apply.RotatedBy(c.groups[g.GroupID].Passwords)
}

// AppliedVersion returns the secret version applied to the instance. Rotations wait on it.
func (c *Cache) AppliedVersion(g fleet.InstanceGoal, facts converge.Instance) int {
	if converge.HasPasswords(&g, facts) && facts.Passwords.Changed == c.groups[g.GroupID].Changed {
		return c.groups[g.GroupID].Version
	}
	return max(1, facts.Memory.Passwords)
}

// Newer returns a secret that Consul lost in a snapshot restore or holds only partly, or nil.
// The coordinator recovers such secrets one at a time.
func (c *Cache) Newer(goal *fleet.Goal) *fleet.Secret {
	for _, g := range goal.Instances {
		if s := c.groups[g.GroupID]; g.Assigned == fleet.Running && (s.Version > g.SecretVersion || s.stripped) {
			return &s.Secret
		}
	}
	return nil
}
