package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ValidateUsers validates a group's users against the engine. Problem paths start with "user[n]". An
// error means that the engine could not be queried.
func (e Engine) ValidateUsers(ctx context.Context, users []fleet.UserSpec, topology fleet.Topology) (v Verdict, err error) {
	if !fleet.HasUsers(e.Version.String()) {
		v.Problems = []fleet.Problem{{Path: "user[0]", Message: e.String() + " cannot block an application's commands to a sentinel or " +
			"grant read-only access to keys; users need Redis 7.0 or Valkey"}}
		return v, nil
	}
	if e.Model != nil {
		return v, nil // a model has no binary to query
	}
	err = e.withProbeServer(ctx, nil, func(ctx context.Context, client *redis.Client) error {
		known, err := client.ConfigGet(ctx, fleet.CertificateLogin).Result()
		for i, u := range users {
			at := fmt.Sprintf("user[%d]", i)
			if u.Certificate && len(known) == 0 {
				v.Problems = append(v.Problems, fleet.Problem{Path: at + ".certificate", Message: e.String() +
					" does not support certificate login, which needs Redis 8.6 or Valkey 9.0 built with TLS; give the user a password"})
			}
			err = errors.Join(err, e.validateUser(ctx, client, at, u, topology, &v))
		}
		return err
	})
	if err != nil {
		return Verdict{}, fmt.Errorf("cannot validate these users with %s: %w", e, err)
	}
	return v, nil
}

// validateUser applies u's ACL rules one at a time, to report each rejected rule.
func (e Engine) validateUser(ctx context.Context, client *redis.Client, at string, u fleet.UserSpec, topology fleet.Topology, v *Verdict) error {
	for _, list := range []struct {
		key   string
		rules []string
	}{{"keys", u.Keys}, {"channels", u.Channels}, {"commands", u.Commands}} {
		for n, entry := range list.rules {
			for _, rule := range strings.Fields(entry) {
				var refused redis.Error
				if err := client.Do(ctx, "ACL", "SETUSER", u.Name, rule).Err(); errors.As(err, &refused) {
					why := strings.TrimPrefix(refused.Error(), "ERR Error in ACL SETUSER modifier '"+rule+"': ")
					v.Problems = append(v.Problems, fleet.Problem{Path: fmt.Sprintf("%s.%s[%d]", at, list.key, n), Message: fmt.Sprintf("%s refuses %q: %s", e, rule, why)})
				} else if err != nil {
					return err
				}
			}
		}
	}
	may := func(args ...any) bool {
		return client.Do(ctx, append([]any{"ACL", "DRYRUN", u.Name}, args...)...).Val() == "OK"
	}
	warn := func(text string) {
		v.Warnings = append(v.Warnings, fleet.Problem{Path: at + ".commands", Message: fmt.Sprintf("user %q %s", u.Name, text)})
	}
	if may("CONFIG", "GET", "requirepass") || may("CONFIG", "SET", "requirepass", "x") || may("ACL", "SETUSER", u.Name) {
		warn(`may run CONFIG or ACL SETUSER, which lets it gain any permission; add "-@admin" at the end of its commands`)
	}
	if topology == fleet.Sentinel && may("PUBLISH", "__sentinel__:hello", "x") {
		warn(`may publish on __sentinel__:hello, which lets it point the sentinels to another master; allow only the channels that it needs, such as "&app:*"`)
	}
	if topology == fleet.Cluster && !may("CLUSTER", "SLOTS") && !may("CLUSTER", "SHARDS") && !may("CLUSTER", "NODES") {
		warn(`may not query the slot map, which cluster clients do first; add "+cluster|slots", "+cluster|shards" and "+cluster|nodes"`)
	}
	return nil
}
