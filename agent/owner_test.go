package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestStallWatchObeysTheCurrentOwner checks that a repair that began under Sentinel promotes no server once the group
// has become synchronous, although it still has the old goal.
func TestStallWatchObeysTheCurrentOwner(t *testing.T) {
	t.Parallel()
	down := fleet.Addr{Host: "127.0.0.1", Port: redistest.FreePort(t, "127.0.0.1")}
	server, named := redistest.Serve(t, t.TempDir(), "", fmt.Sprint("replicaof ", down.Host, " ", down.Port))
	sentinel := fleet.Addr{Host: "127.0.0.1", Port: redistest.FreePort(t, "127.0.0.1")}
	conf := fmt.Appendf(nil, "bind %s\nport %d\nsentinel monitor main %s %d 2\n", sentinel.Host, sentinel.Port, named.Host, named.Port)
	redistest.Start(t, redistest.Write(t, t.TempDir(), "sentinel.conf", conf), sentinel.String(), "", "--sentinel")
	g := fleet.InstanceGoal{ID: "sentinel-main-26379", Addr: sentinel, Monitor: &fleet.Monitor{MasterName: "main"},
		Servers:   []fleet.Member{{Node: "n1", Addr: named}, {Node: "n2", Addr: down}},
		Sentinels: []fleet.Member{{Node: "n1", Addr: sentinel}}}
	log := logrus.New()
	log.SetOutput(io.Discard)
	a, via := &agent{environment: environment{now: time.Now, log: log}}, redis.Network{Timeout: waittest.Limit}
	w := stallWatch{a: a, g: g, group: openGroup(via, g, secret.Password{}), own: via.Sentinel(sentinel, "")}
	defer w.group.Close()
	defer w.own.Close()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit)
	defer cancel()
	waittest.For(t, waittest.Limit, "the sentinel sees that its master is a replica", func() bool {
		master, err := w.own.Master(ctx, "main")
		return err == nil && needsStallWatch(master)
	})

	a.owners.Store(g.ID, roles.InSyncSet)
	if err := w.run(ctx); !errors.Is(err, roles.ErrRefused) {
		t.Errorf("the watch ended with %v, want ErrRefused", err)
	}
	if role := server.Info("role"); role != "slave" {
		t.Errorf("the server of a synchronous group has become %s", role)
	}
}

// TestOnlySentinelIsAskedForAFailover checks that a master's shutdown causes no request under another owner.
func TestOnlySentinelIsAskedForAFailover(t *testing.T) {
	t.Parallel()
	g := fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis, Assigned: fleet.Running, Monitor: &fleet.Monitor{}}
	seen := map[fleet.InstanceID]observe.Seen{g.ID: {Info: &redis.Info{Role: fleet.RoleMaster, Ending: true}}}
	for name, owner := range map[string]roles.Owner{"forming": roles.Election, "synchronous": roles.InSyncSet, "fenced": roles.Standby} {
		a := &agent{goal: &fleet.Goal{Instances: []fleet.InstanceGoal{g}}, environment: environment{now: time.Now}}
		a.owners.Store(g.ID, owner)
		if a.watchMasters(t.Context(), seen) {
			t.Errorf("the agent of a %s group attempts a failover", name)
		}
	}
}
