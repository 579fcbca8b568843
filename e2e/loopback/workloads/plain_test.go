//go:build long

package workloads

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// engine is the name under which .ci/engines fetches an engine. Redis 7.0 is Debian's.
type engine string

const (
	redis70  engine = "redis-7.0"
	redis74  engine = "redis-7.4.7"
	redis88  engine = "redis-8.8.0"
	valkey91 engine = "valkey-9.1.0"
)

var engines = []engine{redis70, redis74, redis88, valkey91}

// family returns "redis" or "valkey".
func (e engine) family() string { return strings.Split(string(e), "-")[0] }

func (e engine) binary(t *testing.T) string {
	t.Helper()
	if e == redis70 {
		if version := fleettest.Output(t, "redis-server", "--version"); !strings.Contains(version, "v=7.0.") {
			t.Fatalf("this test needs Redis 7.0 in PATH, and there is %s", version)
		}
		path, _ := exec.LookPath("redis-server")
		return path
	}
	cache, err := os.UserCacheDir()
	errtest.Must(t, err)
	path := filepath.Join(cache, "redfleet", "engines", string(e), "bin", e.family()+"-server")
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("this test needs %s: .ci/engines --fetch %[1]s", e)
	}
	return path
}

// server is a server without redfleet, with the engine's defaults.
type server struct {
	endpoint
	t            *testing.T
	binary, conf string
	process      *fleettest.Process
}

func startServer(t *testing.T, e engine, lines ...string) *server {
	t.Helper()
	dir, port := t.TempDir(), strconv.Itoa(redistest.FreePort(t, "127.0.0.1"))
	lines = append([]string{"bind 127.0.0.1", "port " + port, "dir " + dir, "requirepass secret", "masterauth secret",
		`save ""`, "repl-diskless-sync-delay 0", "repl-backlog-size 64mb", "crash-memcheck-enabled no"}, lines...)
	s := &server{endpoint: endpoint{addr: "127.0.0.1:" + port, password: "secret"}, t: t, binary: e.binary(t),
		conf: redistest.Write(t, dir, "redis.conf", []byte(strings.Join(lines, "\n")))}
	s.start()
	return s
}

func (s *server) start() {
	s.t.Helper()
	if !s.tryStart() {
		s.t.Fatal("the server exited at startup")
	}
}

// tryStart returns true once the server answers, or false if it exits first.
func (s *server) tryStart() (started bool) {
	s.t.Helper()
	s.process = fleettest.StartProcess(s.t, exec.Command(s.binary, s.conf))
	waittest.For(s.t, limit, "the server answers or exits", func() bool {
		started = s.answers()
		return started || s.process.Process.Signal(syscall.Signal(0)) != nil
	})
	return started
}

func (s *server) answers() bool {
	c, err := s.dial()
	if err != nil {
		return false
	}
	defer c.Close()
	replies, err := c.pipeline(command{"PING"})
	return err == nil && replies[0] == "PONG"
}

// pair is a plain master and its replica.
type pair struct {
	t                           *testing.T
	masterServer, replicaServer *server
	master, replica             *conn
}

func startPair(t *testing.T, e engine, lines ...string) *pair {
	t.Helper()
	p := &pair{t: t, masterServer: startServer(t, e, lines...)}
	p.replicaServer = startServer(t, e, append(lines, "replicaof "+strings.Replace(p.masterServer.addr, ":", " ", 1))...)
	p.master, p.replica = p.masterServer.connect(t), p.replicaServer.connect(t)
	waittest.For(t, limit, "the replica acknowledges", func() bool {
		p.master.do(t, "PUBLISH", "ready", "")
		return p.master.do(t, "WAIT", "1", "100") == "1" && p.replica.info(t, "master_link_status") == "up"
	})
	return p
}

// write runs commands on the master. They are separated by semicolons.
func (p *pair) write(commands string) {
	p.t.Helper()
	for c := range strings.SplitSeq(commands, ";") {
		p.master.do(p.t, strings.Fields(c)...)
	}
}

// lag makes the replica run the master's writes only after meanwhile has returned.
func (p *pair) lag(meanwhile func()) {
	p.replica.do(p.t, "CLIENT", "PAUSE", "600000", "WRITE")
	meanwhile()
	p.replica.do(p.t, "CLIENT", "UNPAUSE")
}

// restartReplica stops the replica with a snapshot, and starts it after meanwhile has returned.
func (p *pair) restartReplica(meanwhile func()) {
	awaitReplica(p.t, p.master, p.replica)
	if failed := p.replica.info(p.t, "unexpected_error_replies"); failed != "0" {
		p.t.Errorf("%s commands failed on the replica", failed)
	}
	p.replica.do(p.t, "CONFIG", "SET", "save", "3600 1")
	p.replicaServer.process.Stop(syscall.SIGTERM)
	meanwhile()
	p.replicaServer.start()
	p.replica = p.replicaServer.connect(p.t)
}

func (p *pair) differences() map[item]string {
	return comparison{t: p.t}.differences(p.master, p.replica)
}

func (p *pair) differ() bool { return len(p.differences()) > 0 }

// TestPlainServersLong is the control. What fails here is a bug in the engine, and belongs in knownBugs.
func TestPlainServersLong(t *testing.T) {
	for _, e := range engines {
		t.Run(string(e), func(t *testing.T) {
			p := startPair(t, e)
			cs := newClients(t, p.masterServer.endpoint, time.Millisecond)
			cs.generate(seedsOf(t)[0], application{engine: e}, readTable(t, p.master))
			cs.await(10_000)
			p.lag(func() { cs.await(20_000) })
			p.restartReplica(func() { cs.await(20_000) })
			cs.stop()
			cs.reportDifferences(e, p.master, p.replica)
			p.restartReplica(func() {}) // its snapshot must load
		})
	}
}
