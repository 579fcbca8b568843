//go:build long

package users

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const groupPassword = "of-the-group"

// workload exercises everything that one of redfleet's users does on one kind of instance, using the
// real code or engine.
type workload struct {
	purpose  fleet.Purpose
	kind     fleet.Kind
	topology fleet.Topology
	// prepare starts the instances and returns the job.
	prepare func(*bench) job
}

// TestEachPermissionIsNeededLong checks that each workload succeeds with all of its user's permissions
// and is denied if any one is removed.
func TestEachPermissionIsNeededLong(t *testing.T) {
	all, nets := []string{"", "valkey-9.1.0"}, &fleettest.Nets{}
	if fleettest.Full() {
		all = append(all, "redis-8.8.0")
	}
	tried := map[string]bool{}
	for _, name := range all {
		t.Run(name, func(t *testing.T) {
			if cache, _ := os.UserCacheDir(); name != "" {
				t.Setenv("PATH", filepath.Join(cache, "redfleet", "engines", name, "bin"))
			}
			engine := enginetest.Installed(t).Name
			for _, w := range workloads() {
				rights := redis.Permissions(w.purpose, fleet.InstanceGoal{Kind: w.kind, Topology: w.topology, Engine: engine})
				for _, without := range append([]string{""}, rights...) {
					// Only Valkey 9.0.0 sentinels send FAILOVER by default.
					key := fmt.Sprint(w.purpose, w.kind, without)
					if without == "+failover" || without != "" && tried[key] {
						continue
					}
					tried[key] = true
					t.Run(fmt.Sprintf("%s on %s of %s without %s", w.purpose, w.kind, w.topology, without), func(t *testing.T) {
						t.Parallel()
						w.try(&bench{t: t, net: nets.Take(t), purpose: w.purpose, kind: w.kind, permissions: slices.DeleteFunc(slices.Clone(rights), func(r string) bool { return r == without })}, without)
					})
				}
			}
			if fleettest.Full() {
				clear(tried) // otherwise each permission is removed only on the first engine that has it
			}
		})
	}
}

func (w workload) try(b *bench, without string) {
	do := w.prepare(b)
	ctx, cancel := context.WithTimeout(b.t.Context(), waitLimit)
	defer cancel()
	watched := make(chan struct{})
	go func() { // cancel the job at the first denial
		defer close(watched)
		_ = until(ctx, func() bool { return b.refused() != "" })
		cancel()
	}()
	err := do(ctx)
	cancel()
	<-watched
	switch refused := b.refused(); {
	case without == "" && (err != nil || refused != ""):
		b.t.Errorf("with all its rights: %v; refused: %s", err, refused)
	case without != "" && refused == "":
		b.t.Errorf("%s is not needed: nothing was refused (%v)", without, err)
	}
}

// bench holds the instances of one test case.
type bench struct {
	t           *testing.T
	net         string
	purpose     fleet.Purpose
	kind        fleet.Kind
	permissions []string
	started     []instance
}

type instance struct {
	*redistest.Proc
	addr fleet.Addr
}

// start runs an instance, with the user under test if kind matches.
func (b *bench) start(kind fleet.Kind, conf string, args ...string) instance {
	at := fleet.Addr{Host: fmt.Sprint(b.net, 11+len(b.started)), Port: fleet.DefaultPort}
	if user, password := b.purpose.Login(groupPassword); kind == b.kind {
		conf += fmt.Sprintf("\nuser %s %s", user, strings.Join(redis.NewUser(user, []string{password}, b.permissions).Rules, " "))
	}
	conf = fmt.Sprintf("bind %s\nport %d\nrequirepass %s\n%s\n", at.Host, at.Port, groupPassword, strings.ReplaceAll(conf, "HOST", at.Host))
	i := instance{redistest.Start(b.t, redistest.Write(b.t, b.t.TempDir(), "redis.conf", []byte(conf)), at.String(), groupPassword, args...), at}
	b.started = append(b.started, i)
	return i
}

func (b *bench) server(conf string) instance {
	return b.start(fleet.KindRedis, "save \"\"\nrepl-diskless-sync-delay 0\nreplica-announce-ip HOST\nmasterauth "+groupPassword+"\n"+conf)
}

// pair starts a master and a synced replica.
func (b *bench) pair() (master, replica instance) {
	master = b.server("busy-reply-threshold 10")
	replica = b.server(fmt.Sprintf("busy-reply-threshold 10\nreplicaof %s %d", master.addr.Host, master.addr.Port))
	waittest.For(b.t, redistest.Timeout, "the link is up", func() bool { return replica.Info("master_link_status") == "up" })
	return master, replica
}

// cluster starts two masters, of which owner has all slots.
func (b *bench) cluster(conf string) (owner, other instance) {
	conf = "cluster-enabled yes\ncluster-announce-ip HOST\n" + conf
	owner, other = b.server(conf), b.server(conf)
	owner.Do("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	owner.Do("CLUSTER", "MEET", other.addr.Host, other.addr.Port)
	for _, i := range b.started {
		waittest.For(b.t, redistest.Timeout, "the cluster serves", func() bool {
			info := fmt.Sprint(i.Do("CLUSTER", "INFO"))
			return strings.Contains(info, "cluster_state:ok") && strings.Contains(info, "cluster_known_nodes:2")
		})
	}
	return owner, other
}

// sentinel starts a sentinel with quorum 2, so that alone it never fails over automatically.
func (b *bench) sentinel(master fleet.Addr, conf string) instance {
	return b.start(fleet.KindSentinel, fmt.Sprintf("sentinel announce-ip HOST\nsentinel monitor main %s %d 2\nsentinel down-after-milliseconds main 1000\n%s", master.Host, master.Port, conf), "--sentinel")
}

// refused returns the first ACL LOG entry of any instance, or "".
func (b *bench) refused() string {
	for _, i := range b.started {
		if log, err := i.Client.Do(b.t.Context(), "ACL", "LOG").Slice(); err == nil && len(log) > 0 {
			return fmt.Sprint(log[0])
		}
	}
	return ""
}

func (b *bench) network() redis.Network { return redis.Network{}.For(b.purpose, fleet.OwnUsersUsed) }

func (b *bench) dial(i instance) *redis.Server {
	c := b.network().Server(i.addr, groupPassword)
	b.t.Cleanup(func() { _ = c.Close() })
	return c
}

// until waits for ok until ctx is done, and returns the error of ctx.
func until(ctx context.Context, ok func() bool) error {
	_ = waittest.Poll(ctx, math.MaxInt64, func() error { return fleettest.Expect(ok(), "not yet") })
	return ctx.Err()
}
