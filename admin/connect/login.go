package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// LoginRequest is the request of [FindLogin].
type LoginRequest struct {
	Group    string `arg:"group,optional"`
	User     string `flag:"user" help:"log in as the ACL user <NAME> instead of default"`
	Node     string `flag:"node" help:"connect to the instance on <NODE> instead of the master"`
	Sentinel bool   `flag:"sentinel" help:"connect to a sentinel instead of a server"`
	// AllShards is set if the client contacts the other shards of a cluster itself.
	AllShards bool
}

// Login is what a client program needs to connect to one instance.
type Login struct {
	Addr    fleet.Addr
	Engine  string
	Cluster bool
	// User is empty for the default user. Password is nil if none is to be sent, and TLS for a plaintext connection.
	User     string
	Password *secret.Password
	TLS      *pki.ClientFiles
}

// FindLogin finds the instance for `redfleet cli`, and decrypts or issues the credentials for it. It records that in the
// audit log.
func FindLogin(ctx context.Context, s *admin.Session, r LoginRequest) (l Login, err error) {
	if r.Group == "" {
		state, err := s.Load(ctx)
		if err != nil {
			return l, err
		}
		if r.Group, err = groupOrOnly(state, ""); err != nil {
			return l, err
		}
	}
	g, err := s.OpenGroup(ctx, r.Group)
	if err != nil {
		return l, err
	}
	sec, _, err := s.ReadSecret(ctx, r.Group)
	if err != nil {
		return l, err
	}
	certified := ""
	if u := sec.Users.Find(r.User); u != nil && u.Certificate {
		certified = r.User
	} else if l.Password, err = security.DecryptPassword(g.Key, sec, r.User); err != nil {
		return l, err
	}
	if r.Sentinel && g.Spec.Sentinel.Open {
		l.Password = nil
	}
	l.Engine, l.Cluster, l.User = g.Spec.Engine, g.Servers.Cluster, r.User
	if sec.Users.Openness() != "" && !r.Sentinel {
		l.User = cmp.Or(l.User, "default") // an open server rejects a password without a name
	}
	if l.Addr, err = findInstance(ctx, s, g, r); err != nil {
		return l, err
	}
	s.AuditRead(ctx, r.Group)
	if l.Cluster && !r.AllShards {
		noteOneShard(s, g.Records, r.Group, l.Addr)
	}
	// Before the main ports switch, only servers have TLS, and a cluster redirects to their plaintext ports.
	switch mode := g.Records.TLSMode(r.Group); {
	case mode.Switched():
	case mode.Secure() && !r.Sentinel && (!l.Cluster || certified != ""):
		l.Addr = mode.Second(l.Addr)
	default:
		return l, nil
	}
	issuer, err := pki.DecryptIssuer(g.Key, sec)
	if err != nil || issuer == nil {
		return l, err
	}
	l.TLS, err = issuer.ClientFiles(certified, time.Now())
	return l, err
}

// noteOneShard tells the user that commands without a key do not reach the whole cluster.
func noteOneShard(s *admin.Session, state fleet.State, group string, addr fleet.Addr) {
	server := addr.String()
	for _, shard := range cmp.Or(state.Cluster(group), &fleet.Layout{}).Shards {
		if i := slices.IndexFunc(shard.Members, func(m fleet.ShardMember) bool { return m.Addr() == addr }); i >= 0 {
			server = fmt.Sprintf("shard %d (%s)", shard.Number, shard.Members[i].Name())
		}
	}
	s.Progressf("note: this connects to %s of cluster %s. Commands without a key, such as DBSIZE, SCAN and FLUSHALL, "+
		"reach only one shard.\nTo run one on all masters: redfleet cli %[2]s -- --cluster-only-masters --cluster call %s DBSIZE",
		server, group, addr)
}

// findInstance returns the address that r selects. It queries the servers for the master, because reports lag behind
// a failover, and are missing while an agent is down.
func findInstance(ctx context.Context, s *admin.Session, g admin.LiveGroup, r LoginRequest) (fleet.Addr, error) {
	dormant := g.Records.Dormant(r.Group)
	switch {
	case r.Sentinel && dormant != "":
		return fleet.Addr{}, errors.New(dormant)
	case r.Sentinel:
		return chooseInstance(g.Records, r, fleet.KindSentinel, "sentinel")
	case r.Node != "":
		return chooseInstance(g.Records, r, fleet.KindRedis, "server")
	case dormant != "":
		s.Progressf("note: group %s is not the active site, so this connects to a read-only replica", r.Group)
		return chooseInstance(g.Records, r, fleet.KindRedis, "server")
	}
	found, err := g.Servers.Find(ctx)
	switch {
	case err == nil:
		return found[0].Master, nil
	case g.Servers.Cluster: // the other shards may be serving
		s.Progressf("warning: %v", err)
		return chooseInstance(g.Records, r, fleet.KindRedis, "server")
	}
	return fleet.Addr{}, &admin.Error{Code: admin.ExitFailed, Err: fmt.Errorf("group %s: %w", r.Group, err),
		Next: "see redfleet status " + r.Group + ", or choose an instance with --node NODE or --sentinel"}
}

// chooseInstance returns an instance on r.Node or, without one, on any node. It prefers those that are running.
func chooseInstance(state fleet.State, r LoginRequest, kind fleet.Kind, noun string) (fleet.Addr, error) {
	var nodes []string
	all := slices.DeleteFunc(switchover.Instances(state, r.Group, kind), func(i switchover.Instance) bool {
		nodes = append(nodes, i.Node)
		return r.Node != "" && i.Node != r.Node
	})
	switch {
	case len(nodes) == 0:
		return fleet.Addr{}, admin.Usagef("group %s has no %ss", r.Group, noun)
	case len(all) == 0:
		return fleet.Addr{}, admin.Usagef("--node %s: group %s has no %s on that node; its %[3]ss are on %s",
			r.Node, r.Group, noun, strings.Join(slices.Compact(nodes), ", "))
	}
	running := slices.IndexFunc(all, func(i switchover.Instance) bool { return i.Redis != nil || i.Sentinel != nil })
	return all[max(0, running)].Goal.Addr, nil
}

// groupOrOnly validates a group name. If that is empty, it returns the fleet's only group.
func groupOrOnly(s admin.State, name string) (string, error) {
	var names []string
	for _, a := range s.Groups {
		names = append(names, a.Name)
	}
	switch {
	case name != "":
		return name, s.CheckGroup(name)
	case len(names) == 0:
		return "", fmt.Errorf("fleet %q has no groups; create one with: redfleet apply FILE", s.Name)
	case len(names) > 1:
		return "", admin.Usagef("GROUP is missing; fleet %q has %s", s.Name, strings.Join(admin.Abbreviate(names), ", "))
	}
	return names[0], nil
}
