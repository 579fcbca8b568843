package positions

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// rig runs the tracker of n1 in virtual time. The nodes n1 to n3 each have a scripted server and sentinel. The group is in
// term 1.2 with the replication ID "a". Its servers are at offset 100, and the files of n1 at offset 50.
type rig struct {
	Tracker
	t     *testing.T
	in    Input
	dir   string
	nodes map[string]*node
	// files is what Disk finds, and isCovered what Covered reports.
	files     newest.Files
	isCovered bool
	// Each write takes diskDelay, and those in dir return diskErr. Bar and Demote return commandErr.
	diskDelay           time.Duration
	diskErr, commandErr error

	delay   time.Duration // returned by the last poll
	calls   []string      // of Bar and Demote
	writes  []effect.Label
	events  []fleet.Event
	changes int
	logged  *logtest.Hook
}

// node is a scripted node. Its agent's answer is on every board, unless it is nil.
type node struct {
	info   redis.Info
	answer *newest.Answer
	// A stopped server refuses connections, and a frozen one does not reply.
	stopped, frozen bool
	// note is the last one left on the node's board, and reads counts how often that board was read.
	note         string
	reads, dials int
}

type (
	step = func(*rig)
	when []step
	// cases maps the description of a situation to the steps that lead to it, and to the expected observation.
	cases[T comparable] map[string]struct {
		steps when
		want  T
	}
)

// check runs each case on a new rig, and compares what observe then returns.
func check[T comparable](t *testing.T, observe func(*rig) T, table cases[T]) {
	for name, c := range table {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				defer r.disconnect()
				r.run(c.steps...)
				if got := observe(r); got != c.want {
					t.Errorf("got %q, want %q", fmt.Sprint(got), fmt.Sprint(c.want))
				}
			})
		})
	}
}

func (r *rig) run(steps ...step) {
	for _, s := range steps {
		s(r)
	}
}

func serverOn(node string) fleet.Addr { return fleet.Addr{Host: node, Port: 6379} }

func firstTerm() newest.Span { return newest.Span{Term: newest.Term{Epoch: 1, Count: 2}, ReplID: "a"} }

func positionIn(s newest.Span, offset int64) newest.Position {
	return newest.Position{Term: s.Term, ReplID: s.ReplID, Offset: offset, Written: offset}
}

func newRig(t *testing.T) *rig {
	dataDir := t.TempDir()
	r := &rig{t: t, nodes: map[string]*node{}, files: newest.Files{Data: true, ReplID: "a", Offset: 50}}
	r.in = Input{Via: redis.Network{Dialer: r}, Epoch: 1, Goal: fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis,
		Addr: serverOn("n1"), Assigned: fleet.Running, Monitor: &fleet.Monitor{DownAfter: fleet.Duration(5 * time.Second)}}}
	r.in.Facts.Unit.State = fleet.UnitActive
	for _, name := range []string{"n1", "n2", "n3"} {
		r.in.Goal.Servers = append(r.in.Goal.Servers, fleet.Member{Node: name, Addr: serverOn(name)})
		r.in.Goal.Sentinels = append(r.in.Goal.Sentinels, fleet.Member{Node: name, Addr: fleet.Addr{Host: name, Port: 26379}})
		r.nodes[name] = &node{
			info:   redis.Info{RunID: "first", ReplID: "a", Offset: 100, SecondOffset: -1, Keys: 1, ReplicaPriority: 100, AOFOK: true},
			answer: &newest.Answer{Node: name, Position: positionIn(firstTerm(), 100), Data: true, Running: true, Counts: true},
		}
	}
	r.nodes["n1"].answer = nil
	r.dir = apply.Dir(dataDir, r.in.Goal.ID)
	r.writeFile("appendonly.aof", strings.Repeat("*1\r\n$4\r\nPING\r\n", 10)) // 140 bytes
	var log *logrus.Logger
	log, r.logged = logtest.NewNullLogger()
	log.SetLevel(logrus.DebugLevel)
	command := func(call string) error { r.calls = append(r.calls, call); return r.commandErr }
	r.Tracker = Tracker{DataDir: dataDir, Store: errtest.Value(state.Open(dataDir)), Log: log, startedAt: time.Now(),
		Effects: effect.New(func(_ context.Context, l effect.Label, at effect.Point) error {
			if at == effect.Before {
				r.writes = append(r.writes, l)
				time.Sleep(r.diskDelay)
			}
			if l == LabelRemember { // the memory is on another disk
				return nil
			}
			return r.diskErr
		}),
		Disk: func(fleet.InstanceGoal, converge.Memory) (converge.Disk, error) {
			return converge.Disk{Files: r.files, Follows: r.own().Master}, nil
		},
		Covered: func(*fleet.InstanceGoal, *converge.Instance) bool { return r.isCovered },
		Bar:     func(context.Context, fleet.InstanceGoal, *redis.Server) error { return command("bar") },
		Demote: func(_ context.Context, _ fleet.InstanceGoal, _ *redis.Server, to fleet.Addr) error {
			return command("demote to " + to.Host)
		},
		Report:  func(e fleet.Event) { r.events = append(r.events, e) },
		Changed: func() { r.changes++ },
	}
	return r
}

func (r *rig) writeFile(name, content string) {
	path := filepath.Join(r.dir, name)
	errtest.Must(r.t, os.MkdirAll(filepath.Dir(path), 0o700))
	errtest.Must(r.t, os.WriteFile(path, []byte(content), 0o600))
}

// own returns the state of the tracked server.
func (r *rig) own() *redis.Info { return &r.nodes["n1"].info }

// stored returns the record and the memory that are on disk.
func (r *rig) stored() *Local {
	return new(Load(r.DataDir, r.Store, &r.in.Goal, r.in.Facts.Memory))
}

// published returns the answer that n3 would read on its own board.
func (r *rig) published() (a newest.Answer) {
	if _, text, found := strings.Cut(r.nodes["n3"].note, "{"); found {
		errtest.Must(r.t, json.Unmarshal([]byte("{"+text), &a))
	}
	return a
}

// describe formats a position as TERM ID@OFFSET.
func describe(p newest.Position) string {
	if p.ReplID == "" {
		return "none"
	}
	return fmt.Sprintf("%s %s@%d", p.Term, p.ReplID, p.Written)
}

// namesOfSet returns the sorted names of the flags that are set.
func namesOfSet(flags map[string]bool) string {
	var names []string
	for name, set := range flags {
		if set {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// DialContext connects to a scripted server or sentinel in memory.
func (r *rig) DialContext(_ context.Context, _, addr string) (net.Conn, error) {
	host, port, _ := strings.Cut(addr, ":")
	client, server := net.Pipe()
	c := &conn{Conn: client, server: server, rig: r, node: r.nodes[host], toServer: port == "6379"}
	if !c.toServer {
		c.node.dials++
	}
	return c, nil
}

// conn runs the commands that are written to it. The pipe carries only the replies.
type conn struct {
	net.Conn
	server   net.Conn
	rig      *rig
	node     *node
	toServer bool
}

func (c *conn) Write(pipeline []byte) (int, error) {
	if c.toServer && c.node.stopped {
		return 0, syscall.ECONNREFUSED
	}
	if !c.toServer || !c.node.frozen {
		replies := c.rig.replyTo(c.node, pipeline)
		go func() { _, _ = c.server.Write(replies) }()
	}
	return len(pipeline), nil
}

func (r *rig) replyTo(n *node, pipeline []byte) (replies []byte) {
	for len(pipeline) > 0 {
		command, used, _ := new(resp.Commands).Next(pipeline, len(pipeline), false)
		args, text := resp.Args(nil, command, 3), ""
		pipeline = pipeline[used:]
		switch strings.ToUpper(fmt.Sprintf("%s %s", args[0], args[1])) {
		case "HELLO 2":
			replies = append(replies, "*0\r\n"...)
			continue
		case "INFO SERVER":
			text = formatInfo(&n.info)
		case "CLIENT SETNAME":
			n.note = string(args[2])
		case "CLIENT LIST":
			n.reads++
			prefix, _, _ := strings.Cut(n.note, "{")
			text = "user=default name=" + n.note + "\n"
			for _, peer := range r.nodes {
				if peer.answer != nil {
					text += fmt.Sprintf("user=default name=%s%s\n", prefix, errtest.Value(json.Marshal(peer.answer)))
				}
			}
		}
		replies = resp.AppendBulk(replies, text)
	}
	return replies
}

func formatInfo(i *redis.Info) (text string) {
	word := func(set bool, yes, no string) string { return map[bool]string{true: yes, false: no}[set] }
	fields := map[string]any{
		"run_id": i.RunID, "role": word(i.Role == fleet.RoleMaster, "master", "slave"), "loading": word(i.Loading, "1", "0"),
		"db0": fmt.Sprint("keys=", i.Keys), "rdb_changes_since_last_save": i.Changes, "rdb_last_save_time": i.LastSave,
		"aof_enabled": word(i.AOF, "1", "0"), "aof_current_size": i.AOFSize, "aof_last_write_status": word(i.AOFOK, "ok", "err"),
		"aof_rewrite_in_progress": word(i.AOFRewrite, "1", "0"), "slave_priority": i.ReplicaPriority,
		"master_replid": i.ReplID, "master_replid2": i.ReplID2, "master_repl_offset": i.Offset, "second_repl_offset": i.SecondOffset,
		"master_host": i.Master.Host, "master_port": i.Master.Port, "master_link_status": word(i.LinkUp, "up", "down"),
		"master_link_down_since_seconds": i.LinkDownFor.Seconds(), "master_sync_in_progress": word(i.SyncInProgress, "1", "0"),
	}
	for n, r := range i.Replicas {
		fields[fmt.Sprint("slave", n)] = fmt.Sprintf("ip=%s,port=6379,state=%s,offset=%d,lag=%v", r.Addr.Host, r.State, r.Offset,
			r.Silence.Seconds())
	}
	for key, value := range fields {
		text += fmt.Sprintf("%s:%v\r\n", key, value)
	}
	return text
}

// The steps below change the situation. Only poll, after, master and replica run the tracker.

func poll(r *rig) {
	r.delay = r.Tracker.poll(r.t.Context(), new(r.in))
	synctest.Wait()
}

// after polls once for each duration, when it has passed.
func after(waits ...time.Duration) step {
	return func(r *rig) {
		for _, d := range waits {
			time.Sleep(d)
			poll(r)
		}
	}
}

// pause is a gap between two polls that shows that the server was paused.
const pause = pausedAfter + time.Millisecond

// master makes n1 the master and replica makes it a replica of n2. Both poll until its position is recorded.
func master(r *rig)  { r.run(ledBy("n1"), poll, poll) }
func replica(r *rig) { r.run(ledBy("n2"), poll, poll) }

func ledBy(name string) step {
	return func(r *rig) {
		m := r.nodes[name]
		m.info.Role = fleet.RoleMaster
		if m.answer != nil {
			m.answer.Master, m.answer.History = true, []newest.Span{firstTerm()}
		}
		for _, s := range r.in.Goal.Servers {
			if n := r.nodes[s.Node]; n != m {
				n.info.Master, n.info.LinkUp = serverOn(name), true
				m.info.Replicas = append(m.info.Replicas, redis.Replica{Addr: s.Addr, State: redis.Online, Offset: 100})
			}
		}
		sentinelNames(name)(r)
	}
}

// cluster makes the three servers a shard. It must be the first step.
func cluster(r *rig) {
	r.in.Goal.Cluster, r.in.Goal.Monitor, r.in.Goal.Sentinels = &fleet.ClusterGoal{}, nil, nil
}

// onlySentinel makes n1 a node that has a sentinel but no server. It must be the first step.
func onlySentinel(r *rig) {
	r.in.Goal.Kind, r.in.Goal.Addr, r.in.Goal.Servers = fleet.KindSentinel, r.in.Goal.Sentinels[0].Addr, r.in.Goal.Servers[1:]
}

func synchronous(r *rig)  { r.in.Goal.Synchronous = 1 }
func adopted(r *rig)      { r.in.Goal.Adopted = &fleet.Origin{Dir: filepath.Join(r.dir, "origin")} }
func moved(r *rig)        { r.in.Facts.Memory.Moved = true }
func barred(r *rig)       { r.in.Facts.Memory.RaisePriority = true }
func covered(r *rig)      { r.isCovered = true }
func diskFails(r *rig)    { r.diskErr = syscall.ENOSPC }
func commandFails(r *rig) { r.commandErr = syscall.ETIMEDOUT }
func disputed(r *rig)     { r.in.Disputed = true }

// sentinelNames has no effect in a cluster.
func sentinelNames(node string) step {
	return func(r *rig) {
		if r.in.Goal.Cluster == nil {
			r.in.Named = serverOn(node)
		}
	}
}

func stops(node string) step      { return func(r *rig) { r.nodes[node].stopped = true } }
func freezes(node string) step    { return func(r *rig) { r.nodes[node].frozen = true } }
func agentStops(node string) step { return func(r *rig) { r.nodes[node].answer = nil } }
func nodeFails(node string) step  { return func(r *rig) { r.run(stops(node), agentStops(node)) } }

// crashes stops the server of a peer, whose agent continues to answer.
func crashes(node string) step {
	return func(r *rig) { r.nodes[node].stopped, r.nodes[node].answer.Running = true, false }
}

// These steps change the tracked server.

func write(r *rig)        { r.own().Offset += 10; r.own().Changes++ }
func ping(r *rig)         { r.own().Offset += 14 }
func losesKeys(r *rig)    { r.own().Keys = 0 }
func losesLink(r *rig)    { r.own().LinkUp = false }
func noReplicas(r *rig)   { r.own().Replicas = nil }
func priorityZero(r *rig) { r.own().ReplicaPriority = 0 }

// restarts starts the server in its previous role. A master gets the ID "c", and a replica has not synced yet.
func restarts(r *rig) {
	i := r.own()
	r.nodes["n1"].stopped, i.RunID, i.LinkUp = false, "second", false
	if i.Role == fleet.RoleMaster {
		i.ReplID, i.Offset = "c", 0
	} else {
		i.LinkDownFor = -time.Second
	}
}

// promoted makes the server a master with the ID "c".
func promoted(r *rig) {
	i := r.own()
	i.Role, i.Master, i.LinkUp, i.LinkDownFor = fleet.RoleMaster, fleet.Addr{}, false, 0
	i.ReplID, i.ReplID2, i.SecondOffset = "c", i.ReplID, i.Offset+1
	i.Replicas = []redis.Replica{{Addr: serverOn("n3"), State: redis.Online}}
}

// failover promotes n3 at an offset. It then has the ID "b" in term 2.5, and is at offset 500.
func failover(offset int64) step {
	return func(r *rig) {
		n, first, second := r.nodes["n3"], firstTerm(), newest.Span{Term: newest.Term{Epoch: 2, Count: 5}, ReplID: "b"}
		first.End = offset
		n.info = redis.Info{Role: fleet.RoleMaster, ReplID: "b", ReplID2: "a", SecondOffset: offset + 1, Offset: 500, Keys: 1}
		n.answer.Master, n.answer.Position, n.answer.History = true, positionIn(second, 500), []newest.Span{first, second}
		sentinelNames("n3")(r)
	}
}

// partialSync and fullSync make the server a replica of n3 after a failover.
func partialSync(r *rig) {
	i := r.own()
	i.Role, i.Master, i.LinkUp, i.LinkDownFor, i.Replicas = fleet.RoleReplica, serverOn("n3"), true, 0, nil
	i.ReplID, i.ReplID2, i.SecondOffset = "b", "a", i.Offset+1
}

func fullSync(r *rig) {
	partialSync(r)
	r.own().ReplID2, r.own().SecondOffset, r.own().Offset = "", -1, 500
}
