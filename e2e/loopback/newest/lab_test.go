//go:build long

package newest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	redfleetlab "github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/e2e/harness/restartlog"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	// stuckAfter exceeds Sentinel's pause between two attempts, so that such a wait shows as a slow recovery.
	stuckAfter = 150 * time.Second
	// syncLimit is how long the replicas get to follow the final master.
	syncLimit = 30 * time.Second
)

// lab is a fleet that `redfleet lab` runs, with a client on each server.
type lab struct {
	recorder
	t            *testing.T
	kind         kind
	dir, network string
	shards       []int
	nodes        map[string]*node
	clients      map[server]*goredis.Client
	// played lists the steps with their times.
	played []string
	cuts   restartlog.Cuts
}

func redfleet(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Getenv(confinedVariable), args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir()}
	return cmd
}

// run runs a command against the lab's fleet.
func (l *lab) run(args ...string) fleettest.Result {
	cmd := redfleet(args...)
	cmd.Env = append(cmd.Env, "REDFLEET_FLEET="+redfleetlab.Fleet, "CONSUL_HTTP_ADDR="+l.network+"10:8500",
		"REDFLEET_KEY_FILE="+filepath.Join(l.dir, "fleet.key"))
	return fleettest.Exec(cmd)
}

func startLab(t *testing.T, network string, k kind) *lab {
	l := &lab{t: t, kind: k, dir: t.TempDir(), network: network, shards: []int{0}, nodes: map[string]*node{}}
	plan := redfleetlab.Plan{
		Nodes: 3, Sentinels: 3, Coordinators: 1, Topology: fleet.Sentinel,
		DownAfter: fleet.Duration(k.downAfter()), Net: strings.TrimSuffix(network, "."),
	}
	ports := []int{6379}
	if k == cluster {
		plan.Topology, plan.Sentinels, l.shards, ports = fleet.Cluster, 0, []int{0, 1, 2}, []int{6379, 6380}
	}
	// `lab up` accepts a directory that already has the disks only if it also has a plan.
	text, err := json.Marshal(plan)
	errtest.Must(t, err)
	redistest.Write(t, l.dir, "lab.json", text)
	for _, name := range nodeNames() {
		l.nodes[name] = newNode(t, l.dir, name)
	}
	t.Cleanup(func() { killAllIn(t, l.dir) })
	l.run("lab", "up", "--dir", l.dir, "--timeout", "2m").Must(t)
	if !k.hasAOF() {
		spec := fleettest.ReadFile(t, filepath.Join(l.dir, "spec.toml")) + "[group.config]\nappendonly = \"no\"\n"
		if k == withSnapshots {
			spec += "save = \"3 1\"\n"
		}
		l.run("apply", redistest.Write(t, l.dir, "spec.toml", []byte(spec)), "--yes", "--wait", "--timeout", "2m").Must(t)
	}
	for _, n := range l.nodes {
		n.sync()
	}
	l.startClients(ports)
	return l
}

func (l *lab) startClients(ports []int) {
	password := l.run("credentials", "show", redfleetlab.Group).Must(l.t)
	l.began, l.clients = time.Now(), map[server]*goredis.Client{}
	ctx, cancel := context.WithCancel(l.t.Context())
	var watchers sync.WaitGroup
	for _, name := range nodeNames() {
		for _, port := range ports {
			s, client := server{name, port}, newClient(fmt.Sprintf("%s1%s:%d", l.network, name[1:], port), password)
			l.clients[s] = client
			l.t.Cleanup(func() { client.Close() })
			watchers.Go(func() { l.watch(ctx, s, client, len(l.shards)) })
		}
	}
	l.t.Cleanup(func() { cancel(); watchers.Wait() })
	if !l.await(time.Minute, l.inSync) {
		l.t.Fatal("the new group does not replicate writes")
	}
}

func (l *lab) note(format string, args ...any) {
	l.played = append(l.played, fmt.Sprintf("%6.1f  ", l.now().Seconds())+fmt.Sprintf(format, args...))
}

func (l *lab) noteHook(hook fleettest.Result) {
	if hook.Code != 0 && hook.Code != 4 { // 4: the server is still master
		l.note("%s", hook)
	}
}

// act records an action for each server of a node.
func (l *lab) act(n *node, action string) {
	for s := range l.clients {
		if s.node == n.name {
			l.record(entry{server: s, action: action})
		}
	}
}

// play performs one step.
func (l *lab) play(step string) {
	l.note("%s", step)
	if step == "enlarge" {
		l.enlarge()
		return
	}
	action, arg, _ := strings.Cut(step, " ")
	if limit, err := time.ParseDuration(arg + "s"); err == nil {
		if action == "wait" {
			time.Sleep(limit)
		} else if l.await(limit, func(h history) bool { return len(l.writable(h)) == len(l.shards) }) {
			time.Sleep(time.Second) // for the syncs that a new master causes
		}
		return
	}
	names := strings.Split(arg, ",")
	if action == "kill" || action == "pause" {
		for _, name := range names { // all at the same moment
			l.nodes[name].freeze()
			l.act(l.nodes[name], action)
		}
	}
	for _, name := range names {
		l.playOn(l.nodes[name], action)
	}
}

func (l *lab) playOn(n *node, action string) {
	switch action {
	case "kill":
		l.countCut(n)
		n.powerOff()
	case "saving", "loading", "rewriting", "resumed":
		l.awaitPhase(n, restartlog.Phase(action))
	case "pause":
		l.fillBuffers()
	case "stop", "shutdown":
		l.act(n, action)
		l.noteHook(n.stop())
		if l.act(n, "stopped"); action == "shutdown" {
			n.newBootID()
		}
	case "crash":
		signalAll(n.mainProcesses("redis"), syscall.SIGKILL)
		l.act(n, action)
	case "start":
		if n.paused {
			l.act(n, "resume")
			n.resume()
		} else {
			l.act(n, "starting")
			n.start()
			l.act(n, action)
		}
	case "copy":
		n.copyDisk()
	case "wipe":
		n.wipe()
		l.act(n, action)
	case "rollback":
		n.rollBack("data")
		l.act(n, action)
	case "revert":
		n.rollBack("data", "state")
		l.act(n, action)
	default:
		l.t.Fatalf("unknown action %q", action)
	}
}

// fillBuffers sends more through each running master than the sockets to a paused replica hold. Otherwise the replica
// would find the later writes there when it resumes.
func (l *lab) fillBuffers() {
	for shard, s := range l.writable(l.since(l.now() - time.Second)) {
		if key := fmt.Sprintf("padding:{%c}", shardTags[shard]); !l.nodes[s.node].paused {
			// Errors are expected: the master may just have failed.
			l.clients[s].Set(l.t.Context(), key, make([]byte, 12<<20), 0)
			l.clients[s].Del(l.t.Context(), key)
		}
	}
}

// await waits until ok accepts the last second of the history. Nothing from before the call counts.
func (l *lab) await(limit time.Duration, ok func(history) bool) bool {
	for began := l.now(); l.now()-began < limit; {
		time.Sleep(pollInterval)
		if ok(l.since(max(began, l.now()-time.Second))) {
			return true
		}
	}
	return false
}

// writable returns the server that acknowledged the last write of each shard.
func (l *lab) writable(h history) map[int]server {
	masters := map[int]server{}
	for _, e := range h {
		if e.write != nil {
			masters[e.write.shard] = e.server
		}
	}
	return masters
}

// inSync reports whether each shard has one writable master, and every other server has one of its recent writes.
func (l *lab) inSync(h history) bool {
	masters, last := l.writable(h), map[server]*sample{}
	for _, e := range h {
		if e.sample != nil {
			last[e.server] = e.sample
		}
	}
	for s, polled := range last {
		current := slices.ContainsFunc(h, func(e entry) bool {
			return e.write != nil && e.server == masters[e.write.shard] &&
				polled.writes.Bit(e.write.id) == 1 && (polled.linked || s == e.server)
		})
		if !current {
			return false
		}
	}
	return len(masters) == len(l.shards) && len(last) == len(l.clients)
}
