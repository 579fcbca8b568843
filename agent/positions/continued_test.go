package positions

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// shardCopy is a real server with a tracker that polls only when the test says so.
type shardCopy struct {
	*redistest.Proc
	member    fleet.Member
	dir       string
	server    *redis.Server
	tracker   Tracker
	peer      *shardCopy
	published newest.Answer
	events    []string
}

func startShardCopy(t *testing.T, node string) *shardCopy {
	dataDir := t.TempDir()
	store, err := state.Open(dataDir)
	errtest.Must(t, err)
	c := &shardCopy{dir: apply.Dir(dataDir, "redis-main-6379"), member: fleet.Member{Node: node}}
	errtest.Must(t, os.MkdirAll(c.dir, 0o700))
	c.Proc, c.member.Addr = redistest.Serve(t, c.dir, "", "repl-ping-replica-period 3600", "repl-timeout 7200")
	c.server = redis.Network{Timeout: waittest.Limit}.Server(c.member.Addr, "")
	t.Cleanup(func() { _ = c.server.Close() })
	log := logrus.New()
	log.SetOutput(io.Discard)
	c.tracker = Tracker{DataDir: dataDir, Store: store, Log: log,
		Report: func(e fleet.Event) { c.events = append(c.events, e.What) },
		Disk:   func(fleet.InstanceGoal, converge.Memory) (converge.Disk, error) { return converge.Disk{}, nil }}
	return c
}

// poll runs the steps of Tracker.poll without its timeouts, until the server's position is recorded or must wait.
func (c *shardCopy) poll(t *testing.T) {
	in := &Input{Goal: fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis, Addr: c.member.Addr,
		Cluster: &fleet.ClusterGoal{}, Servers: []fleet.Member{c.member, c.peer.member}}}
	for named := true; named; {
		local := Load(c.tracker.DataDir, c.tracker.Store, &in.Goal, converge.Memory{})
		ro := round{Tracker: &c.tracker, Local: &local, in: in}
		info, err := c.server.Progress(t.Context())
		errtest.Must(t, err)
		ro.repliedAt = time.Now().Add(time.Hour) // a slow test is not a pause
		ro.observeServer(t.Context(), info)
		c.published = ro.answerForPeers()
		peer, err := c.peer.server.Progress(t.Context())
		errtest.Must(t, err)
		replies, views := local.Replies(), []fence.ServerView{redis.ServerView(c.peer.member, peer, nil)}
		replies.latest[c.peer.published.Node] = c.peer.published
		ro.unnamedAt = time.Now().Add(time.Hour)
		named = ro.unnamed && ro.beginTerm(t.Context(), replies.Copies(ro.last, views).Case, views)
		ro.keepFiles(t.Context())
	}
}

func (c *shardCopy) followPeer(t *testing.T) {
	c.Do("REPLICAOF", c.peer.member.Addr.Host, c.peer.member.Addr.Port)
	waittest.For(t, waittest.Limit, "the sync", func() bool {
		return c.Info("master_link_status") == "up" && strings.Contains(c.peer.Info("slave0"), "state=online")
	})
}

func (c *shardCopy) write(t *testing.T, key string, replicated bool) {
	c.Do("SET", key, "value")
	waittest.For(t, waittest.Limit, "the write", func() bool { return !replicated || c.peer.Do("EXISTS", key) == int64(1) })
}

// An old master returns, syncs in full from the interim master, and is promoted again before its agent's next poll.
func TestSyncAndPromotionBetweenTwoPolls(t *testing.T) {
	for name, tc := range map[string]struct {
		// The interim master's agent can poll after the sync, and after the switchover but before the other agent.
		seesSync, pollsFirst bool
		// lostWrite gives the old master a write that the interim master lacks.
		lostWrite bool
	}{
		"no agent sees the sync":                    {},
		"no agent sees it, the interim polls first": {pollsFirst: true},
		"the interim sees it":                       {seesSync: true},
		"the interim sees it, and polls first":      {seesSync: true, pollsFirst: true},
		"the old master loses a write":              {lostWrite: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, interim := startShardCopy(t, "n1"), startShardCopy(t, "n2")
			old.peer, interim.peer = interim, old
			interim.followPeer(t)
			old.write(t, "shared", true)
			old.poll(t)
			interim.poll(t)
			interim.Do("REPLICAOF", "NO", "ONE")
			interim.poll(t)
			// Like a server that has restarted, the interim master has no backlog.
			interim.Do("CONFIG", "SET", "repl-backlog-ttl", 1)
			expired := func() bool { return interim.Info("repl_backlog_active") == "0" }
			waittest.For(t, waittest.Limit, "the backlog to expire", expired)
			interim.Do("CONFIG", "SET", "repl-backlog-ttl", 0)
			interim.poll(t)
			interim.write(t, "interim", false)
			interim.poll(t)
			if tc.lostWrite {
				old.write(t, "lost", false)
			}
			old.Do("SAVE")
			old.poll(t)

			old.followPeer(t)
			if tc.seesSync {
				interim.poll(t)
			}
			before := interim.published.Position
			old.Do("REPLICAOF", "NO", "ONE")
			interim.followPeer(t)
			if tc.pollsFirst {
				interim.poll(t)
			}
			old.poll(t)
			interim.poll(t)

			if len(interim.events) > 0 {
				t.Errorf("the interim master lost nothing, but reported %q", interim.events)
			}
			continues := slices.ContainsFunc(old.published.History, func(s newest.Span) bool { return s.ReplID == before.ReplID })
			if !continues || !old.published.After(before) || interim.published.Term != old.published.Term {
				t.Errorf("the history %+v must continue %+v, and include %+v", old.published.History, before, interim.published.Position)
			}
			files, _ := filepath.Glob(filepath.Join(old.dir, "kept", "2*", "dump.rdb"))
			reported := len(old.events) == 1 && strings.Contains(old.events[0], "a sync discarded about") && len(files) == 1
			if tc.lostWrite && !reported || !tc.lostWrite && len(old.events)+len(files) > 0 {
				t.Errorf("the old master reported %q and kept %q", old.events, files)
			}
		})
	}
}
