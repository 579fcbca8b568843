package replication

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// Return restarts an instance in its previous role, unless it would be a second master or replicate
// an empty dataset to replicas that have data.
func (Topology) Return(c fence.Case) fence.Decision {
	if c.Self.Follows != (fleet.Addr{}) {
		return fence.Follow(c, "as-it-was", c.Self.Follows, fmt.Sprintf("it was a replica of %s", c.Self.Follows))
	}
	if c.Self.NoRole && !followed(c) {
		return onlyMaster(c) // its directory is missing, and it may have been a replica
	}
	if now := masters(c); len(now) > 0 {
		if len(now) == 1 && !c.Self.HasData {
			return fence.Follow(c, "follow", now[0], fmt.Sprintf("its data is missing, and %s was promoted to master", now[0]))
		}
		return fence.Hold("second-master", fmt.Sprintf("it was the master, but %s is now also a master and may lack some of this "+
			"server's writes: to start this server as a replica, add \"replicaof %s %d\" to its redis.conf", now[0], now[0].Host, now[0].Port))
	}
	if d, lost := fence.LostData(c); lost {
		d.Reason += "; this group has no automatic failover: to use another server's data, send that server REPLICAOF NO ONE, and this " +
			"server becomes its replica. The writes that it had not received stay lost"
		return d
	}
	reason := "it was the master, and this topology has no failover"
	if by, outrun := fence.Outrun(c); outrun {
		reason += fmt.Sprintf("; %s is ahead of this server's files and will lose those writes when it syncs", by)
	}
	return fence.Start("as-it-was", fleet.Addr{}, reason)
}

// followed reports whether another server replicates from this instance, proving it was master.
func followed(c fence.Case) bool {
	return slices.ContainsFunc(c.Servers, func(s fence.ServerView) bool {
		return s.Answered && s.Role == fleet.RoleReplica && s.Master == c.Self.Addr
	})
}

// First decides an instance's first start on this node, using the seed during bootstrap and the
// other servers' roles afterwards.
func (Topology) First(c fence.Case) fence.Decision {
	if c.Seed != nil {
		return fence.Forming(c)
	}
	return onlyMaster(c)
}

// onlyMaster starts an instance as a replica of the sole master, or as master in a group of one.
func onlyMaster(c fence.Case) fence.Decision {
	if d, held := fence.Unmounted(c); held {
		return d
	}
	if len(c.Servers) == 0 {
		return fence.Start("only-server", fleet.Addr{}, "it is the group's only server")
	}
	now := masters(c)
	if len(now) == 1 {
		return fence.Follow(c, "follow", now[0], fmt.Sprintf("%s is the only responding master", now[0]))
	}
	if !slices.ContainsFunc(c.Servers, func(s fence.ServerView) bool { return s.Answered }) {
		return fence.Hold("no-master", "its previous role is unknown, and no other server is responding: bring back a server that still "+
			"has its configuration; if there is none, recreate the group from its data: redfleet group remove, then apply. "+
			"That loses whatever only the missing servers have (the amount is unknown)")
	}
	return fence.Hold("no-master", fmt.Sprintf(
		"its previous role is unknown, and %d of the other servers claim to be master: make the server with the newest data the only "+
			"master (REPLICAOF NO ONE), and this server becomes its replica. If the others are permanently lost, run "+
			"redfleet group remove, then apply a spec that lists this node. "+
			"That loses whatever only they have (the amount is unknown)", len(now)))
}

func masters(c fence.Case) (out []fleet.Addr) {
	for _, s := range c.Servers {
		if s.Answered && s.Role == fleet.RoleMaster {
			out = append(out, s.Addr)
		}
	}
	return out
}
