package apply

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
)

// defaultRules returns the default user's command rules on the instance, or nil if redfleet does not manage them.
func (t Target) defaultRules() fleet.DefaultRules {
	if t.Rotated.Users == nil || t.Goal.Kind != fleet.KindRedis {
		return nil
	}
	return t.Rotated.Users.Default
}

// defaultUser returns the default user, if redfleet manages its rules. They leave its passwords unchanged.
func (t Target) defaultUser() []redis.User {
	if t.defaultRules() == nil {
		return nil
	}
	return []redis.User{{Name: "default", Rules: slices.Concat([]string{"on", "~*", "&*"}, t.defaultRules())}}
}

// forLoading returns t with the newly denied writes allowed to the default user, if the server is about to load an AOF
// that may hold them (hazard D18). The agent sets the exact rules once the data is loaded.
func (a *Applier) forLoading(t Target) (Target, error) {
	var m converge.Memory
	_, err := a.Store.Instance(t.Goal.ID, &m)
	names := m.NewlyDenied(t.Rotated.Users.UserList().DeniedWrites())
	if err != nil || len(names) == 0 {
		return t, err
	}
	if files, err := rdb.Inspect(Dir(a.DataDir, t.Goal.ID), rdb.DefaultNames()); err != nil || files.AOFExists {
		t.Rotated.Users = t.Rotated.Users.Copy()
		for _, name := range names {
			allow := "+" + strings.TrimSuffix(name, fleet.StillAllowed)
			t.Rotated.Users.Default = append(slices.Clip(t.defaultRules()), allow)
		}
	}
	return t, nil
}

// withoutDisabledCommands removes an adopted file's `rename-command X ""` lines that a rule has replaced, so that
// fleet.ForAdmin can run those commands.
func (t Target) withoutDisabledCommands(f *redisconf.File) {
	if t.defaultRules() == nil {
		return
	}
	removeLines(f, "rename-command", func(args []string) bool {
		return len(args) == 2 && args[1] == "" && slices.Contains(t.defaultRules(), "-"+strings.ToLower(args[0]))
	})
}

// acceptedAdmin returns fleet.ForAdmin if the running server accepts it with the current password or a stored one. The
// secret cannot tell, because the server may be any number of changes behind.
func (t Target) acceptedAdmin(ctx context.Context, stored []string) fleet.Purpose {
	if t.defaultRules() == nil {
		return ""
	}
	via := t.Network
	via.As = fleet.ForAdmin
	for _, password := range append(stored, t.Password.Reveal()) {
		if password != "" && !errors.Is(via.Probe(ctx, t.Goal.Addr, password), redis.ErrAuth) {
			return fleet.ForAdmin
		}
	}
	return ""
}

// resetReplica empties a cluster's replica. Without internal users, the agent's usual login may lack FLUSHALL.
func (t Target) resetReplica(ctx context.Context) error {
	t.Network.Admin = t.acceptedAdmin(ctx, nil)
	if t.Network.Admin != "" {
		t.Redis = t.Network.Server(t.Goal.Addr, t.Password.Reveal())
		defer t.Redis.Close()
	}
	return t.Redis.ResetReplica(ctx)
}
