package recorder

import (
	"context"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/drill/history"
)

// probeTTL is the TTL of the probe key.
const probeTTL = 10 * time.Second

// probe repeatedly writes a short-lived key directly to one server, and records the outcome and the
// server's role.
func (r *Recorder) probe(ctx context.Context, node string) {
	client := r.direct(r.o.Servers[node], 0)
	defer func() { _ = client.Close() }()
	// Indexes of this node's latest entries, which an unchanged result extends.
	probe, role := -1, -1
	every(ctx, r.o.ProbePause, func() {
		start := r.now()
		class, is := r.probeOne(context.WithoutCancel(ctx), client)
		end := r.now()
		r.mu.Lock()
		defer r.mu.Unlock()
		if probe < 0 || r.group.Probes[probe].Class != class {
			probe = len(r.group.Probes)
			r.group.Probes = append(r.group.Probes, history.Probe{Node: node, Class: class, From: start, FirstEnd: end})
		}
		r.group.Probes[probe].LastStart, r.group.Probes[probe].To = start, end
		r.group.Probes[probe].Tries++
		if role < 0 || r.group.Roles[role].Role != is {
			role = len(r.group.Roles)
			r.group.Roles = append(r.group.Roles, history.Role{Node: node, Role: is, From: start})
		}
		r.group.Roles[role].To = end
	})
}

// probeOne returns the outcome of one write and the server's role.
func (r *Recorder) probeOne(ctx context.Context, client *goredis.Client) (history.Class, string) {
	var set *goredis.StatusCmd
	var role *goredis.Cmd
	_, err := client.Pipelined(ctx, func(p goredis.Pipeliner) error {
		set = p.Set(ctx, r.probeKey(), 1, probeTTL)
		role = p.Do(ctx, "ROLE")
		return nil
	})
	return outcome(set.Err(), set.Val() == "OK", err), roleOf(role)
}

// roleOf parses a ROLE reply.
func roleOf(cmd *goredis.Cmd) string {
	reply, err := cmd.Slice()
	switch {
	case err != nil && classify(err) == history.Loading:
		return history.RoleLoading
	case err != nil || len(reply) == 0:
		return history.RoleSilent
	case reply[0] == "master":
		return history.RoleMaster
	case len(reply) > 3 && reply[3] == "connected":
		return history.RoleReplica
	default:
		return history.RoleUnlinked
	}
}
