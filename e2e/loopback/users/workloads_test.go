//go:build long

package users

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func workloads() []workload {
	return []workload{
		{fleet.ForRedfleet, fleet.KindRedis, fleet.Sentinel, controlServer},
		{fleet.ForRedfleet, fleet.KindRedis, fleet.Cluster, controlCluster},
		{fleet.ForRedfleet, fleet.KindSentinel, fleet.Sentinel, controlSentinel},
		{fleet.ForReplication, fleet.KindRedis, fleet.Sentinel, replicate},
		{fleet.ForReplication, fleet.KindRedis, fleet.Cluster, moveSlot},
		{fleet.ForSentinel, fleet.KindRedis, fleet.Sentinel, watchServers},
		{fleet.ForSentinel, fleet.KindSentinel, fleet.Sentinel, queryPeer},
		{fleet.ForMetrics, fleet.KindRedis, fleet.Sentinel, func(b *bench) job { return measure(b, b.server("")) }},
		{fleet.ForMetrics, fleet.KindRedis, fleet.Cluster, func(b *bench) job { return measure(b, b.server("cluster-enabled yes")) }},
		{fleet.ForMetrics, fleet.KindSentinel, fleet.Sentinel, func(b *bench) job { return measure(b, b.sentinel(b.unusedAddr(), "")) }},
		{fleet.ForProxy, fleet.KindRedis, fleet.Sentinel, routeToMaster},
		{fleet.ForProxy, fleet.KindRedis, fleet.Cluster, routeToShard},
		{fleet.ForProxy, fleet.KindSentinel, fleet.Sentinel, queryMaster},
		{fleet.ForBackup, fleet.KindRedis, fleet.Sentinel, takeBackup},
		{fleet.ForBackup, fleet.KindRedis, fleet.Cluster, holdShard},
	}
}

type job = func(context.Context) error

func errOf[T any](_ T, err error) error { return err }

// unusedAddr returns an unused address in the bench's network.
func (b *bench) unusedAddr() fleet.Addr {
	return fleet.Addr{Host: b.net + "99", Port: fleet.DefaultPort}
}

// login returns two configuration directives that log in as the user under test.
func (b *bench) login(userIs, passwordIs string) string {
	user, password := b.purpose.Login(groupPassword)
	return fmt.Sprintf("%s %s\n%s %s\n", userIs, user, passwordIs, password)
}

func controlServer(b *bench) job {
	m, r := b.pair()
	master, replica, key := b.dial(m), b.dial(r), fleet.ProbeKey("main")
	return func(ctx context.Context) error {
		_, _, err := master.Get(ctx, key)
		return errors.Join(err, errOf(master.Observe(ctx)), errOf(master.Role(ctx)), errOf(master.Users(ctx)), errOf(master.FailedLogins(ctx, time.Second)),
			master.Set(ctx, key, "x"), master.Del(ctx, key), master.Nudge(ctx, 0, 0), b.network().Acknowledge(ctx, r.addr, groupPassword),
			errOf(master.Proxies(ctx)), master.ReleaseProxies(ctx), master.PauseWrites(ctx, time.Millisecond), master.RewriteAOF(ctx),
			errOf(master.InSync(ctx)), replica.ReplicaOf(ctx, fleet.Addr{}), replica.ConfigRewrite(ctx))
	}
}

func controlCluster(b *bench) job {
	owner, other := b.cluster("")
	c := b.dial(other)
	return func(ctx context.Context) error {
		_, _, err := c.Get(ctx, fleet.ProbeKey("main"))
		return errors.Join(err, errOf(c.Observe(ctx)), c.Replicate(ctx, fmt.Sprint(owner.Do("CLUSTER", "MYID"))), c.ResetReplica(ctx))
	}
}

func controlSentinel(b *bench) job {
	s := b.sentinel(b.unusedAddr(), "")
	c := b.network().Sentinel(s.addr, groupPassword)
	b.t.Cleanup(func() { _ = c.Close() })
	return func(ctx context.Context) error {
		receiving, received := context.WithCancel(ctx)
		defer received()
		_ = b.network().SubscribeSentinel(receiving, s.addr, groupPassword, []string{"+sdown"}, func(string, string) { received() })
		return errors.Join(ctx.Err(), errOf(c.Observe(ctx, "main", true)), errOf(c.Users(ctx)), errOf(c.FailedLogins(ctx, time.Second)), c.SetQuorum(ctx, "main", 3),
			b.network().SendHello(ctx, s.addr, groupPassword, redis.Hello{Addr: fleet.Addr{Host: b.unusedAddr().Host, Port: 1}, MyID: strings.Repeat("a", 40), MasterName: "main", Master: b.unusedAddr()}))
	}
}

func replicate(b *bench) job {
	master, replica := b.server(""), b.server(b.login("masteruser", "masterauth"))
	master.Do("SET", "a", "1")
	if master.Info("valkey_version") != "" {
		master.Do("CONFIG", "SET", "dual-channel-replication-enabled", "yes")
		replica.Do("CONFIG", "SET", "dual-channel-replication-enabled", "yes")
	}
	replica.Do("REPLICAOF", master.addr.Host, master.addr.Port)
	return func(ctx context.Context) error {
		return until(ctx, func() bool {
			return replica.Client.Get(ctx, "a").Val() == "1" && strings.Contains(master.Info("slave0"), "online")
		})
	}
}

// moveSlot exercises atomic slot migration, in which the engine itself logs in.
func moveSlot(b *bench) job {
	owner, other := b.cluster(b.login("masteruser", "masterauth"))
	owner.Do("SET", "a", "1")
	const slotOfA = 15495
	return func(ctx context.Context) error {
		by := redis.Network{}.Mover(owner.addr, groupPassword)
		defer by.Close()
		tasks, err := by.SlotTasks(ctx)
		if err != nil || tasks.Way == redis.NoAtomicMigration {
			return err
		}
		if tasks.Way == redis.ByTarget {
			by = redis.Network{}.Mover(other.addr, groupPassword)
			defer by.Close()
		}
		if err := by.BeginSlotTask(ctx, tasks.Way, fleet.Slots{{First: slotOfA, Last: slotOfA}}, fmt.Sprint(other.Do("CLUSTER", "MYID"))); err != nil {
			return err
		}
		return until(ctx, func() bool { return other.Client.Get(ctx, "a").Val() == "1" })
	}
}

func watchServers(b *bench) job {
	master, replica := b.pair()
	s := b.sentinel(master.addr, b.login("sentinel auth-user main", "sentinel auth-pass main"))
	return func(ctx context.Context) error {
		_ = until(ctx, func() bool { return strings.Contains(master.Client.Info(ctx, "commandstats").Val(), "cmdstat_publish") })
		_ = until(ctx, func() bool { return s.Client.Do(ctx, "SENTINEL", "FAILOVER", "main").Err() == nil })
		if err := until(ctx, func() bool { return strings.Contains(s.Info("master0"), replica.addr.String()) }); err != nil {
			return err
		}
		// A server running a script cannot answer ACL LOG, so kill the script if the sentinel does
		// not.
		ended := make(chan error, 1)
		c := goredis.NewClient(&goredis.Options{Addr: replica.addr.String(), Password: groupPassword, ReadTimeout: waitLimit, MaxRetries: -1})
		defer c.Close()
		go func() { ended <- c.Eval(ctx, "while true do end", nil).Err() }()
		select {
		case err := <-ended:
			if strings.Contains(fmt.Sprint(err), "killed") {
				return nil
			}
			return err
		case <-time.After(8 * time.Second):
			return errors.Join(errors.New("the script was not ended"), replica.Client.ScriptKill(ctx).Err(), <-ended)
		}
	}
}

func queryPeer(b *bench) job {
	login := b.login("sentinel sentinel-user", "sentinel sentinel-pass")
	peer := b.sentinel(b.unusedAddr(), login)
	s := b.sentinel(b.unusedAddr(), fmt.Sprintf("%ssentinel known-sentinel main %s %d %s", login, peer.addr.Host, peer.addr.Port, peer.Do("SENTINEL", "MYID")))
	return func(ctx context.Context) error {
		return until(ctx, func() bool {
			return strings.Contains(s.Info("master0"), "odown") && strings.Contains(peer.Info("master0"), "sentinels=2")
		})
	}
}

func measure(b *bench, i instance) job {
	return func(ctx context.Context) error {
		c := b.network().Stats(i.addr, groupPassword, waitLimit)
		defer c.Close()
		return errOf(c.Stats(ctx))
	}
}

// asProxy connects with only the proxy's password.
func (b *bench) asProxy(i instance) (*redis.Server, string) {
	_, password := fleet.ForProxy.Login(groupPassword)
	c := redis.Network{}.Server(i.addr, password)
	b.t.Cleanup(func() { _ = c.Close() })
	return c, password
}

// forClient sends a command as the proxy does on a new link before switching to the client's user.
func (b *bench) forClient(ctx context.Context, i instance, command ...any) error {
	c := proxyClient(i)
	defer c.Close()
	return c.Do(ctx, command...).Err()
}

func proxyClient(i instance) *goredis.Client {
	user, password := fleet.ForProxy.Login(groupPassword)
	return goredis.NewClient(&goredis.Options{Addr: i.addr.String(), Username: user, Password: password, Protocol: 2, DisableIdentity: true})
}

// markForWait sends the write that a cluster proxy issues before a connection's first WAIT.
func (b *bench) markForWait(ctx context.Context, i instance) error {
	c := proxyClient(i)
	defer c.Close()
	return errOf(c.TxPipelined(ctx, func(p goredis.Pipeliner) error {
		p.Set(ctx, "redfleet:{1}:wait", "", 0)
		p.Del(ctx, "redfleet:{1}:wait")
		return nil
	}))
}

func routeToMaster(b *bench) job {
	master := b.server("")
	c, password := b.asProxy(master)
	return func(ctx context.Context) error {
		_, _, err := c.ObserveRole(ctx)
		return errors.Join(err, errOf(c.Commands(ctx)), b.forClient(ctx, master, "SELECT", 1), errOf(c.Proxies(ctx)),
			b.forClient(ctx, master, "SPUBLISH", redis.WaitChannel, ""), b.forClient(ctx, master, "CLIENT", "UNBLOCK", 1<<40, "ERROR"),
			b.forClient(ctx, master, "ROLE"), b.forClient(ctx, master, "WAIT", 0, 1), b.forClient(ctx, master, "ACL", "USERS"), // the barrier
			registerProxy(ctx, master, password), registerLapsing(ctx, c, password))
	}
}

// registerLapsing registers a proxy whose lease lapses, and checks that it is counted as one.
func registerLapsing(ctx context.Context, c *redis.Server, password string) error {
	p, err := redis.Network{}.AttendLapsing(ctx, c.Addr(), password)
	if err != nil {
		return err
	}
	defer p.Close()
	return until(ctx, func() bool { all, _ := c.AllProxiesLapse(ctx); return all })
}

// registerProxy registers a proxy at a server and reports that it holds its commands.
func registerProxy(ctx context.Context, i instance, password string) error {
	p, err := redis.Network{}.Attend(ctx, i.addr, password)
	if err != nil {
		return err
	}
	defer p.Close()
	withdraw, err := redis.Network{}.PublishClients(ctx, i.addr, password, 5)
	if withdraw(); err != nil {
		return err
	}
	p.Writes(false)
	admin := redis.Dial(i.addr, groupPassword)
	defer admin.Close()
	return until(ctx, func() bool { n, err := admin.Proxies(ctx); return n == 0 && err == nil })
}

func routeToShard(b *bench) job {
	i, _ := b.cluster("")
	c, password := b.asProxy(i)
	return func(ctx context.Context) error {
		_, _, errStatus := c.ObserveRole(ctx)
		_, _, errCluster := c.Cluster(ctx)
		err := errors.Join(errStatus, errCluster, errOf(c.Commands(ctx)), b.forClient(ctx, i, "READONLY"),
			b.markForWait(ctx, i), b.forClient(ctx, i, "CLIENT", "UNBLOCK", 1<<40, "ERROR"), registerProxy(ctx, i, password))
		if i.Info("valkey_version") != "" { // Valkey clusters can have databases
			err = errors.Join(err, b.forClient(ctx, i, "SELECT", 0))
		}
		return err
	}
}

func queryMaster(b *bench) job {
	_, password := fleet.ForProxy.Login(groupPassword)
	c := redis.Network{}.Sentinel(b.sentinel(b.unusedAddr(), "").addr, password)
	b.t.Cleanup(func() { _ = c.Close() })
	return func(ctx context.Context) error {
		return errors.Join(errOf(c.GetMasterAddr(ctx, "main")), errOf(c.Master(ctx, "main")))
	}
}

func takeBackup(b *bench) job {
	master, replica := b.pair()
	key, err := secret.GenerateKey()
	errtest.Must(b.t, err)
	to, err := storage.Open(b.t.Context(), b.t.TempDir(), storage.Access{})
	errtest.Must(b.t, err)
	servers := shards.Servers{Addrs: []fleet.Addr{master.addr, replica.addr}, Password: groupPassword, Own: fleet.OwnUsersUsed}
	return func(ctx context.Context) error {
		defer to.Close()
		b.dial(replica).SkippedWrites(ctx, &redis.Info{Role: fleet.RoleReplica, Skipped: 1})
		return errOf(backup.Open(to, "test", "main", key).Take(ctx, backup.Group{Servers: servers}, backup.TakeOptions{Spool: b.t.TempDir()}))
	}
}

// holdShard sends the extra commands of a cluster backup.
func holdShard(b *bench) job {
	c := b.dial(b.server("cluster-enabled yes"))
	return func(ctx context.Context) error {
		p, err := c.Point(ctx, time.Millisecond)
		_, _, owns := c.Owns(ctx, p)
		c.SkippedWrites(ctx, &redis.Info{Role: fleet.RoleReplica, Skipped: 1})
		return errors.Join(err, owns)
	}
}
