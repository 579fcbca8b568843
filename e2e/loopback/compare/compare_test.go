//go:build long

package compare

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// rig is a fleet with the group main.
type rig struct {
	*fleettest.Rig
	t *testing.T
}

func newRig(t *testing.T, settings string) rig {
	r := rig{fleettest.NewRig(t), t}
	r.StartCoordinator(1, nil)
	r.StartAgents(3)
	if strings.Contains(settings, "synchronous") {
		r.StartProxy(r.KeyFile(), func(*specfile.ProxyConfig) {})
		r.WaitProxies("p1")
	}
	r.apply(settings)
	return r
}

func (r rig) apply(settings string) {
	r.Run("apply", r.WriteSpec("[[group]]\nname = \"main\"\nnodes = [\"n1\", \"n2\", \"n3\"]\n%s", settings), "--yes", "--wait")
	r.Run("verify", "main", "--wait")
}

func (r rig) connect(addr fleet.Addr) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: r.Password(), Protocol: 2, MaxRetries: -1,
		ReadTimeout: waittest.Limit})
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// hide writes a key on a master without replicating it.
func (r rig) hide(master fleet.Addr, key string) {
	const script = `redis.set_repl(redis.REPL_AOF) return redis.call("SET", KEYS[1], 1)`
	errtest.Must(r.t, r.connect(master).Eval(r.t.Context(), script, []string{key}).Err())
}

// compare runs the command, and checks its exit code.
func (r rig) compare(code int, args ...string) (c inspect.Comparison, stderr string) {
	r.t.Helper()
	got := r.Try(append([]string{"compare", "main", "-o", "json"}, args...)...)
	if got.Code != code || json.Unmarshal([]byte(got.Stdout), &c) != nil {
		r.t.Fatalf("want exit code %d and JSON: %s", code, got)
	}
	return c, got.Stderr
}

// keptFiles returns how many servers have set their AOF aside.
func (r rig) keptFiles() int {
	found, _ := filepath.Glob(filepath.Join(r.Dir, "n*", "data", "*", "appendonly*.removed-*"))
	return len(found)
}

// TestRepairKeepsWritesGoingLong repairs both replicas of a synchronous group under writes.
//
//suite:ci
func TestRepairKeepsWritesGoingLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, `durability = "synchronous"`)
	master := r.Shards("main")[0].Master
	keytest.Fill(t, r.connect(master), "k", 500)
	proxy := r.connect(fleet.Addr{Host: r.Host(9), Port: fleet.DefaultPort + fleet.ProxyOffset})
	waittest.NoError(t, waittest.Limit, func() error { return proxy.Set(t.Context(), "first", 1, 0).Err() })
	writer := writetest.Start(t, writetest.Unique(), 5*time.Millisecond, writetest.Set(proxy))
	if c, _ := r.compare(admin.ExitOK); c.Keys < 500 || len(c.Replicas) != 2 || c.Replicas[1].Equal < 500 {
		t.Errorf("equal copies: %+v", c)
	}

	r.hide(master, "hidden")
	got := r.Try("compare", "main")
	if t.Log(got); got.Code != admin.ExitCheckFailed || !got.Contains(`"hidden": missing`) || !got.Contains("agree against the master") {
		t.Error("the difference is not reported")
	}
	if got := r.Try("compare", "main", "--repair"); got.Code != admin.ExitPending || r.keptFiles() != 0 ||
		!strings.Contains(got.Stderr, "agree against the master") {
		t.Errorf("a repair without confirmation: %s", got)
	}
	c, progress := r.compare(admin.ExitOK, "--repair", "--yes")
	if t.Log(progress); c.Differences != 2 || !c.Replicas[0].Repaired || !c.Replicas[1].Repaired || r.keptFiles() != 2 {
		t.Errorf("the repair kept the files of %d servers: %+v", r.keptFiles(), c)
	}
	writer.WaitMore(t, 10)
	writes := writer.Stop()
	writes.NoError(t)
	t.Logf("the longest write took %s", writes.Acknowledged.LongestWait())
	if missing, err := writes.Acknowledged.Missing(t.Context(), proxy); err != nil || len(missing) > 0 {
		t.Errorf("lost %v: %v", missing, err)
	}
	r.compare(admin.ExitOK)
	r.Run("verify", "main", "--wait")
	t.Log(r.Run("events", "main"))
}

// TestRepairIsRefusedLong needs every replica for writes, and then loses one.
func TestRepairIsRefusedLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, `config = { min-replicas-to-write = "2" }`)
	shard := r.Shards("main")[0]
	r.hide(shard.Master, "hidden")
	if _, stderr := r.compare(admin.ExitFailed, "--repair", "--yes"); !strings.Contains(stderr, "writes would stop") || r.keptFiles() != 0 {
		t.Errorf("the repair was not refused: %s", stderr)
	}
	errtest.Must(t, r.connect(shard.Master).Del(t.Context(), "hidden").Err())
	for node := range r.Agents {
		if r.Host(node) == shard.Replicas[0].Host {
			r.PowerOff(node)
		}
	}
	if c, _ := r.compare(admin.ExitFailed); len(c.Replicas) != 2 || c.Replicas[0].Problem != "" || c.Replicas[1].Problem == "" {
		t.Errorf("with a dead replica: %+v", c)
	}
}

// TestCompareSurvivesASwitchoverLong switches over once the comparison shows progress.
func TestCompareSurvivesASwitchoverLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	keytest.Fill(t, r.connect(r.Shards("main")[0].Master), "k", 1000)
	cmd, out := r.Command(t.Context(), "compare", "main", "--rate", "100"), &bytes.Buffer{}
	cmd.Stdout = out
	stderr, err := cmd.StderrPipe()
	errtest.Must(t, err)
	errtest.Must(t, cmd.Start())
	for lines, switched := bufio.NewScanner(stderr), false; lines.Scan(); switched = true {
		if t.Log(lines.Text()); !switched {
			r.Run("failover", "main", "--yes")
		}
	}
	if err := cmd.Wait(); err != nil || !strings.Contains(out.String(), "Compared 1000 keys") {
		t.Errorf("%v: %s", err, out)
	}
}

// TestClusterWithRolesLong compares and repairs a cluster with TLS and internal users, with each kind of token.
func TestClusterWithRolesLong(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	r := rig{fleettest.RigOf(fleettest.Guarded(t, &fleettest.Nets{}, acl, "shop", nil)), t}
	api := r.Host(1) + ":6482"
	r.Env = append(r.Env, "CONSUL_HTTP_TOKEN_FILE="+acl.RootFile(t))
	token := acl.TokenFile(t, policy.Coordinator(r.Name, policy.Node{Consul: consultest.NodeName}).HCL())
	r.Spawn("coordinator", "c1", fmt.Sprintf("name = \"c1\"\nkey_file = %q\nhttp = %q\nmetrics = \"off\"\n"+
		"[consul]\naddress = %q\ntoken_file = %q", r.KeyFile(), api, r.Consul, token))
	r.StartAgents(3)
	r.apply("topology = \"cluster\"\ninstances = 2\ntls = \"both\"\nown_users = true")
	shards := r.Shards("main")
	cluster := goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: []string{shards[0].Master.String()}, Password: r.Password()})
	defer cluster.Close()
	keytest.Fill(t, cluster, "k", 600)
	for _, sh := range shards {
		if sh.Slots.Has(fleet.SlotOf("hidden")) {
			r.hide(sh.Master, "hidden")
		}
	}
	as := func(role rbac.Role) []string {
		return []string{"--api", api, "--token-file", acl.TokenFile(t, policy.OfGroup(r.Name, "main", "shop-main", role).HCL())}
	}
	if got := r.Try(append([]string{"compare", "main"}, as(rbac.Operator)...)...); got.Code == 0 || got.Contains("hidden") || !got.Contains("role admin") {
		t.Errorf("as an operator: %s", got)
	}
	if c, _ := r.compare(admin.ExitCheckFailed); c.Keys != 601 || len(c.Replicas) != 3 || c.Differences != 1 || c.NotCompared != 0 {
		t.Errorf("got %+v", c)
	}
	r.compare(admin.ExitOK, append(as(rbac.Admin), "--repair", "--yes")...)
	if r.compare(admin.ExitOK); r.keptFiles() != 1 {
		t.Errorf("%d servers have kept their files", r.keptFiles())
	}
	r.Run("verify", "main", "--wait")
}
