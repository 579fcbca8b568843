//go:build long

package progress

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	keys      = 10000
	waitLimit = 2 * time.Minute
	estimate  = `: \d+%, about \w+ left`
)

type lab struct {
	*fleettest.CLI
	t        *testing.T
	password string
	group    fleet.Assessment
}

func newLab(t *testing.T, flags ...string) *lab {
	t.Parallel()
	cli, _ := fleettest.StartLab(t, new(fleettest.Nets).Take(t), flags...)
	var status fleetstatus.Status
	cli.JSON(&status, "status")
	return &lab{cli, t, strings.TrimSpace(cli.Run("credentials", "show", "main")), status.Groups[0]}
}

func (l *lab) do(addr fleet.Addr, args ...any) string {
	l.t.Helper()
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: l.password, ReadTimeout: waitLimit})
	defer c.Close()
	reply, err := c.Do(l.t.Context(), args...).Result()
	errtest.Must(l.t, err)
	return fmt.Sprint(reply)
}

// fill writes keys of slot 3300, which the first shard of a cluster owns.
func (l *lab) fill(master fleet.Addr, replicas ...fleet.ReplicaStatus) {
	args := []any{"MSET"}
	for i := range keys {
		args = append(args, fmt.Sprint("{b}", i), rand.Text())
	}
	l.do(master, args...)
	for _, r := range replicas {
		l.awaitInfo(r.Addr, `db0:keys=\d{5}`)
	}
}

// slow makes the work that a directive delays take d for all keys.
func (l *lab) slow(addr fleet.Addr, directive string, d time.Duration) {
	l.do(addr, "CONFIG", "SET", directive, d.Microseconds()/keys)
	l.do(addr, "CONFIG", "SET", "loading-process-events-interval-bytes", 1024)
}

func (l *lab) awaitInfo(addr fleet.Addr, pattern string) {
	l.t.Helper()
	waittest.For(l.t, waitLimit, pattern, func() bool { return regexp.MustCompile(pattern).MatchString(l.do(addr, "INFO")) })
}

// shows waits until the output of a command matches, and returns it on one line.
func (l *lab) shows(pattern string, command ...string) (text string) {
	l.t.Helper()
	waittest.NoError(l.t, waitLimit, func() error {
		time.Sleep(250 * time.Millisecond)
		text = strings.Join(strings.Fields(l.Run(command...)), " ")
		return fleettest.Expect(regexp.MustCompile(pattern).MatchString(text), "no %q in: %s", pattern, text)
	})
	l.t.Log(text)
	return text
}

func TestFullSyncShowsProgress(t *testing.T) {
	t.Parallel()
	for diskless, stage := range map[string]string{"yes": "receiving", "no": "waiting for"} {
		t.Run("diskless="+diskless, func(t *testing.T) {
			l := newLab(t)
			master, replica := l.group.Master.Addr, l.group.Replicas[0]
			l.fill(master, replica)
			l.do(master, "CONFIG", "SET", "repl-diskless-sync", diskless)
			l.slow(master, "rdb-key-save-delay", 20*time.Second)
			l.slow(replica.Addr, "key-load-delay", 15*time.Second)
			l.slow(replica.Addr, "rdb-key-save-delay", 15*time.Second)
			l.do(replica.Addr, "REPLICAOF", "NO", "ONE")
			l.do(replica.Addr, "REPLICAOF", master.Host, master.Port)
			l.shows(replica.Node+" is "+stage+" a full sync"+estimate, "status")
			l.shows("loading a full sync"+estimate, "top")
			l.shows(replica.Node+" is writing its append-only file"+estimate, "status")
			l.Run("drain", l.group.Replicas[1].Node)
			if !strings.Contains(l.do(replica.Addr, "INFO"), "aof_rewrite_in_progress:0") {
				t.Error("a node was drained before the remaining replica had its AOF")
			}
		})
	}
}

// TestDefaultTimeoutOutlastsASync shortens the default by calling the command's method.
func TestDefaultTimeoutOutlastsASync(t *testing.T) {
	t.Parallel()
	r := fleettest.NewRig(t)
	r.StartCoordinator(1, nil)
	r.StartAgents(3)
	spec := r.Spec(3, nil)
	r.Apply(fleet.SpecRecord{Spec: spec})
	group := r.WaitServing(waitLimit)
	l := &lab{r.CLI, t, r.Password(), group}
	master, replica := group.Master.Addr, group.Replicas[0]
	l.fill(master, replica)
	l.slow(replica.Addr, "key-load-delay", 55*time.Second)
	l.do(replica.Addr, "REPLICAOF", "NO", "ONE")
	l.do(replica.Addr, "REPLICAOF", master.Host, master.Port)
	l.shows("loading a full sync", "status")
	l.Fails("loading a full sync", "verify", "--wait", "--timeout", "10s")
	client := &admin.Client{Target: admin.Fleet{Name: spec.Fleet.Name, Client: r.Client, KeyFile: r.KeyFile()}}
	request := inspect.VerifyRequest{Waiting: admin.Waiting{Wait: true, Timeout: 30 * time.Second}}
	_, err := inspect.Verify(t.Context(), client, request, admin.Unattended{})
	errtest.Must(t, err)
}

// TestLoadingShardIsNotLost restarts a cluster, one of whose shards takes minutes to load.
//
//suite:ci
func TestLoadingShardIsNotLost(t *testing.T) {
	l := newLab(t, "--topology", "cluster", "--down-after", "2s")
	shard := l.group.Shards[0]
	l.fill(shard.Master.Addr, shard.Replicas...)
	for _, addr := range []fleet.Addr{shard.Master.Addr, shard.Replicas[0].Addr} {
		const idle = `aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0`
		l.awaitInfo(addr, idle)
		l.do(addr, "BGREWRITEAOF")
		l.awaitInfo(addr, idle)
		l.slow(addr, "key-load-delay", 2*time.Minute)
		l.do(addr, "CONFIG", "REWRITE")
	}
	l.Run("lab", "down", "--dir", l.WorkDir, "--keep-data")
	l.Fails("not verified", "lab", "up", "--dir", l.WorkDir, "--timeout", "5s")
	status := l.shows("waiting for the data of shard 1 to load.* is loading its data"+estimate, "status")
	if strings.Contains(status, "repair") || strings.Contains(status, "--force") {
		t.Errorf("status advises giving up data: %s", status)
	}
	l.Fails("which a repair would discard", "cluster", "repair", "main", "--give-up", "1", "--yes")
}

func TestLabDownWaitsForTheFirstAOFAndTheSave(t *testing.T) {
	l := newLab(t)
	replica := l.group.Replicas[0]
	l.fill(l.group.Master.Addr, replica)
	l.slow(replica.Addr, "rdb-key-save-delay", 15*time.Second)
	l.do(replica.Addr, "CONFIG", "SET", "appendonly", "no")
	l.do(replica.Addr, "CONFIG", "SET", "appendonly", "yes")
	l.Run("lab", "down", "--dir", l.WorkDir, "--keep-data")
	snapshot, err := os.Stat(filepath.Join(l.WorkDir, replica.Node, "data", "redis-main-6379", "dump.rdb"))
	if err != nil || snapshot.Size() < 20*keys {
		t.Errorf("the final snapshot is incomplete: %v", err)
	}
}

func TestSlowSaveIsNoProblem(t *testing.T) {
	l := newLab(t)
	l.fill(l.group.Master.Addr, l.group.Replicas...)
	for _, r := range l.group.Replicas {
		l.slow(r.Addr, "rdb-key-save-delay", 15*time.Second)
	}
	l.Run("restart", "main", "--yes", "--skip-gate", "fsync,latency,disk,memory")
	l.shows("saving its data: .* so far", "operations", "-o", "json")
	l.shows("must stay healthy", "status")
	if events := l.Run("events", "-o", "json"); strings.Contains(events, "has not exited") {
		t.Errorf("the save was reported as a problem:\n%s", events)
	}
}
