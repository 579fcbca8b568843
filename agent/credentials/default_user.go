package credentials

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis"
)

// rulesRewriteInterval is the time after which a failed rewrite is tried again. masterRulesTimeout limits the query of
// a replica's master, which blocks the main loop.
const rulesRewriteInterval, masterRulesTimeout = time.Minute, 500 * time.Millisecond

// rulesRewrite tracks the rewrite that removes newly denied writes from the AOF of a process.
type rulesRewrite struct {
	// of identifies the process and the denied writes.
	of string
	// replID and offset are a position of the master from which it had the rules.
	replID string
	offset int64
	// base is the sequence number of the AOF's base when the rewrite was requested, at requestedAt.
	base        int64
	requestedAt time.Time
	running     bool
}

// checkDeniedWrites has a server's AOF rewritten once the default user is denied a write that the AOF may hold, because
// a load would skip it (hazard D18). Until Memory.AOFLacks records that rewrite, a start loads with that write allowed.
func (c *UserChecker) checkDeniedWrites(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen, users fleet.UserList) {
	w, info, denied := &c.users.Of(g.ID).rewrite, s.Info, users.DeniedWrites()
	record := func(lacks []string) {
		c.UpdateMemory(ctx, g, s, func(m *converge.Memory) { m.AOFLacks = strings.Join(lacks, " ") })
	}
	// A write that is allowed again is forgotten before the server gets the new rules.
	allowed := func(name string) bool { return !slices.Contains(denied, name) }
	record(slices.DeleteFunc(strings.Fields(s.Facts.Memory.AOFLacks), allowed))
	m := s.Facts.Memory
	if info == nil || len(m.NewlyDenied(denied)) == 0 {
		w.running = false
		return
	}
	if of := info.RunID + strings.Join(denied, " "); w.of != of {
		*w = rulesRewrite{of: of}
	}
	s.Facts.Passwords.LoadsDeniedWrites, w.running = info.Loading, w.running && info.AOFRewrite
	hasRules := m.Passwords == c.Secrets.Of(g).Changed && m.PasswordsOf == s.Facts.Unit.Invocation
	if info.Loading || info.AOFRewrite || !hasRules {
		return
	}
	if !info.AOF {
		if !g.Config.Persistent() {
			record(denied)
		}
		return
	}
	files, err := rdb.Inspect(apply.Dir(c.DataDir, g.ID), rdb.DefaultNames())
	switch _, base, _ := files.AOFExtent(); {
	case err != nil:
	case !w.requestedAt.IsZero() && base != w.base:
		record(denied)
	case c.Now().Sub(w.requestedAt) < rulesRewriteInterval, c.rewritesForRules():
	case c.receivesNoDeniedWrites(ctx, g, info, w, users):
		w.base, w.requestedAt, w.running, s.Facts.Passwords.RewriteDue = base, c.Now(), true, true
	}
}

// rewritesForRules reports whether another server of this node has forked for that rewrite.
func (c *UserChecker) rewritesForRules() bool {
	for _, u := range c.users {
		if u.rewrite.running {
			return true
		}
	}
	return false
}

// receivesNoDeniedWrites reports whether the server is a master, or has received all that its master ran
// without the rules. The master of another site has rules of its own.
func (c *UserChecker) receivesNoDeniedWrites(
	ctx context.Context, g fleet.InstanceGoal, info *redis.Info, w *rulesRewrite, users fleet.UserList,
) bool {
	if !slices.ContainsFunc(g.Servers, func(m fleet.Member) bool { return m.Addr == info.Master }) {
		return true
	}
	if info.LinkUp && w.replID != info.ReplID {
		ctx, cancel := context.WithTimeout(ctx, masterRulesTimeout)
		defer cancel()
		master := c.Observer.Via(g).Server(info.Master, c.Secrets.Of(g).Shown.Reveal())
		defer master.Close()
		live, _ := master.Users(ctx) // after an error it denies nothing, and the next poll repeats the query
		its := fleet.UserList{Default: redis.ParseUser("default", live["default"]).Commands}
		for _, u := range users.Users {
			its.Users = append(its.Users, redis.ParseUser(u.Name, live[u.Name]).UserSpec)
		}
		if !slices.Equal(its.DeniedWrites(), users.DeniedWrites()) {
			return false
		}
		if at, err := master.Progress(ctx); err == nil {
			w.replID, w.offset = at.ReplID, at.Offset
		}
	}
	return info.LinkUp && w.replID == info.ReplID && info.Offset >= w.offset
}
