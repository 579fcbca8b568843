package spec

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// closingWarning warns that a group's open sentinels will require a password, and names their clients.
func closingWarning(ctx context.Context, s *admin.Session, now fleet.State, g fleet.GroupSpec) string {
	text := "the sentinels of group " + g.Name + " will require its password, so their clients must send it"
	return text + DescribeHosts(SentinelClients(ctx, s, now, g.Name))
}

// defaultUserWarning warns that a group's open servers will require a password, and names the clients of the default user.
func defaultUserWarning(ctx context.Context, s *admin.Session, now fleet.State, group string) string {
	text := "the servers of group " + group + " will require a password, which locks out the clients that do not log in as a named user"
	return text + DescribeHosts(defaultUserClients(ctx, s, now, group))
}

// DescribeHosts returns clauses that list the hosts of clients. After an error, some may be missing.
func DescribeHosts(hosts []string, err error) (text string) {
	slices.Sort(hosts)
	switch hosts = slices.Compact(hosts); {
	case len(hosts) > 0:
		text += "; connected now: " + strings.Join(hosts, ", ")
	case err == nil:
		text += "; none is connected now, but some connect only briefly"
	}
	if err != nil {
		text += fmt.Sprintf("; cannot list all clients: %v", err)
	}
	return text
}

func defaultUserClients(ctx context.Context, s *admin.Session, now fleet.State, group string) (hosts []string, err error) {
	key, err := s.SealingKey(ctx, now)
	if err != nil {
		return nil, err
	}
	servers, err := s.GroupServers(ctx, now, key, group)
	for _, addr := range servers.Addrs {
		server := servers.Network.Server(addr, servers.Password)
		some, failed := server.DefaultUserHosts(ctx)
		_ = server.Close()
		hosts, err = append(hosts, some...), cmp.Or(failed, err)
	}
	return hosts, err
}

// SentinelClients returns the application hosts that are connected to a group's sentinels. With an error, the list may
// be incomplete.
func SentinelClients(ctx context.Context, s *admin.Session, now fleet.State, group string) (hosts []string, err error) {
	goal := plan.DefiningGoal(now, now.Groups[group])
	if goal == nil {
		return nil, fmt.Errorf("group %s has no goals", group)
	}
	via, password, closed := redis.Network{Dialer: s.Dialer}, "", goal.Monitor != nil && !goal.Monitor.Open
	if goal.TLS.Certified() || closed {
		key, err := s.SealingKey(ctx, now)
		if err != nil {
			return nil, err
		}
		servers, err := s.GroupServers(ctx, now, key, group)
		if err != nil {
			return nil, err
		}
		if via = servers.Network; closed {
			password = servers.Password
		}
	}
	for _, m := range goal.Sentinels {
		sentinel := via.Sentinel(m.Addr, password)
		some, failed := sentinel.ApplicationHosts(ctx)
		_ = sentinel.Close()
		if hosts = append(hosts, some...); failed != nil {
			err = failed
		}
	}
	return hosts, err
}
