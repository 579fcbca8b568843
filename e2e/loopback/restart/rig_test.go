//go:build integration || long

package restart

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	limit = 2 * time.Minute

	sentinel = `sentinel = { down_after = "5s", failover_timeout = "6s" }` + "\n"
	// The keys with this tag are in the first shard of a cluster.
	counter = "{b}counter"
	keys    = 200
)

// rig is the group main on three nodes, with the initial servers of its first shard.
type rig struct {
	*fleettest.Rig
	t        *testing.T
	master   fleet.Addr
	replicas []fleet.Addr
}

// newRig starts a group with some keys, on an engine such as "valkey-9.1.0" or on the host's.
func newRig(t *testing.T, spec string, engines ...string) *rig {
	r := &rig{Rig: fleettest.NewRig(t), t: t}
	r.StartCoordinator(1, nil)
	r.StartAgents(3, engines...)
	engine := strconv.Quote(enginetest.Installed(t).Name)
	if len(engines) > 0 {
		name, version, _ := strings.Cut(engines[0], "-")
		engine = fmt.Sprintf("{ name = %q, version = %q }", name, version)
	}
	if strings.Contains(spec, "synchronous") {
		key := filepath.Join(r.Dir, "proxy.key")
		r.Run("key", "proxy", key)
		r.StartProxy(key, func(*specfile.ProxyConfig) {})
		r.WaitProxies("p1")
	}
	path := r.WriteSpec("[[group]]\nname = \"main\"\nengine = %s\nnodes = [\"n1\", \"n2\", \"n3\"]\n%s", engine, spec)
	r.Run("apply", path, "--yes", "--wait", "--timeout", "3m")
	shard := r.Shards("main")[0]
	r.master, r.replicas = shard.Master, shard.Replicas
	fill := []any{"MSET", counter, 0}
	for i := range keys {
		fill = append(fill, fmt.Sprint("{b}", i), rand.Text()+rand.Text())
	}
	r.do(r.master, fill...)
	r.waitEqual()
	return r
}

func (r *rig) node(addr fleet.Addr) int {
	return 1 + slices.Index([]string{r.Host(1), r.Host(2), r.Host(3)}, addr.Host)
}

func (r *rig) servers() []fleet.Addr { return append([]fleet.Addr{r.master}, r.replicas...) }

func id(addr fleet.Addr) fleet.InstanceID {
	return fleet.NewInstanceID(fleet.KindRedis, "main", addr.Port)
}

func (r *rig) dir(addr fleet.Addr) string {
	return apply.Dir(r.AgentConfig(r.node(addr)).DataDir, id(addr))
}

func (r *rig) try(addr fleet.Addr, command ...any) (string, error) {
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: r.Password(), Protocol: 2, MaxRetries: -1,
		DialerRetries: 1, ReadTimeout: limit})
	defer c.Close()
	c.ReadOnly(r.t.Context()) // fails outside a cluster
	reply, err := c.Do(r.t.Context(), command...).Result()
	return fmt.Sprint(reply), err
}

func (r *rig) do(addr fleet.Addr, command ...any) string {
	r.t.Helper()
	reply, err := r.try(addr, command...)
	errtest.Must(r.t, err)
	return reply
}

// waitInfo waits until a server's INFO has all of these lines.
func (r *rig) waitInfo(addr fleet.Addr, lines ...string) {
	r.t.Helper()
	waittest.For(r.t, limit, fmt.Sprint(addr, " shows ", lines), func() bool {
		info, _ := r.try(addr, "INFO")
		return !slices.ContainsFunc(lines, func(line string) bool { return !strings.Contains(info, "\n"+line+"\r") })
	})
}

// waitEqual waits until the shard's servers have the same counter and all keys.
func (r *rig) waitEqual() {
	r.t.Helper()
	waittest.NoError(r.t, limit, func() error {
		var copies []string
		for _, addr := range r.servers() {
			values, err := r.try(addr, "MGET", counter, fmt.Sprint("{b}", keys-1))
			if err != nil {
				return err
			}
			copies = append(copies, values)
		}
		return fleettest.Expect(len(slices.Compact(slices.Clone(copies))) == 1 && !strings.Contains(copies[0], "nil"), "the copies are %v", copies)
	})
}

// logged counts a text in the logs of the shard's servers.
func (r *rig) logged(text string) (n int) {
	for _, addr := range r.servers() {
		n += strings.Count(fleettest.ReadFile(r.t, filepath.Join(r.dir(addr), "redis.log")), text)
	}
	return n
}

func (r *rig) fullSyncs() int { return r.logged("sync: Loading DB in memory") }

// checkRollingRestart restarts every server while a client increments a counter, which shows a repeated or missing write.
func (r *rig) checkRollingRestart() {
	before := r.fullSyncs()
	var clients []*goredis.Client
	for _, addr := range r.servers() {
		c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: r.Password(), Protocol: 2, MaxRetries: -1, DialerRetries: 1})
		r.t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	at := 0
	writer := writetest.Start(r.t, "incr", 5*time.Millisecond, func(ctx context.Context, _ *writetest.Write) error {
		err := clients[at].Incr(ctx, counter).Err()
		if err != nil {
			at = (at + 1) % len(clients)
		}
		return err
	})
	r.Run("restart", "main", "--yes", "--wait", "--soak", "1s", "--skip-gate", "fsync,errors,latency,disk,memory", "--timeout", "5m")
	writer.Stop()
	r.waitEqual()
	for _, addr := range r.servers() {
		r.waitInfo(addr, "aof_enabled:1", "aof_rewrite_in_progress:0")
	}
	if syncs := r.fullSyncs() - before; syncs > 0 || before == 0 {
		r.t.Errorf("%d full syncs at the creation, and %d in the restart", before, syncs)
	}
}
