//go:build long

package apply_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// stoppedServer is an instance's directory, on which a real engine runs for a few commands at a time.
type stoppedServer struct {
	t       *testing.T
	applier *apply.Applier
	goal    fleet.InstanceGoal
	dir     string
}

func newStoppedServer(t *testing.T) *stoppedServer {
	// Only Redis 7.4 and later need a replay.
	path := filepath.Join(errtest.Value(os.UserCacheDir()), "redfleet", "engines", "redis-8.8.0", "bin", "redis-server")
	eng, err := engine.Find(t.Context(), fleet.EngineRedis, path)
	errtest.Must(t, err)
	store, err := state.Open(t.TempDir())
	errtest.Must(t, err)
	s := &stoppedServer{t: t, goal: fleet.InstanceGoal{ID: "redis-main-6379", Group: "main", Engine: eng.Name}}
	s.applier = &apply.Applier{Node: "n1", DataDir: t.TempDir(), Store: store, Effects: effect.New(nil),
		Engines: map[string]engine.Engine{eng.Name: eng}}
	s.dir = apply.Dir(s.applier.DataDir, s.goal.ID)
	errtest.Must(t, os.Mkdir(s.dir, 0o700))
	return s
}

// run starts the server, returns the replies to the commands, and kills it.
func (s *stoppedServer) run(commands ...string) string {
	eng, _ := s.applier.Engine(s.goal)
	server := exec.Command(eng.Server, "--port", "0", "--unixsocket", "s", "--appendonly", "yes", "--appendfsync", "always")
	server.Dir = s.dir
	errtest.Must(s.t, server.Start())
	defer func() { _, _ = server.Process.Signal(syscall.SIGKILL), server.Wait() }()
	send := func(lines ...string) string {
		cli := exec.Command(filepath.Join(filepath.Dir(eng.Server), "redis-cli"), "-s", "s")
		cli.Dir, cli.Stdin = s.dir, strings.NewReader(strings.Join(lines, "\n"))
		out, _ := cli.Output()
		return strings.Join(strings.Fields(string(out)), " ")
	}
	waittest.For(s.t, 30*time.Second, "the server has loaded", func() bool { return send("PING") == "PONG" })
	return send(commands...)
}

func (s *stoppedServer) replay(r converge.Replay) fleet.Event {
	r.Wanted = true
	return s.applier.ReplayFor(converge.Step{Replay: r}, s.goal).Run(s.t.Context())
}

// position returns all that a position is computed from.
func (s *stoppedServer) position() []any {
	files, err := rdb.Inspect(s.dir, rdb.DefaultNames())
	errtest.Must(s.t, err)
	dataset := files.Dataset()
	return []any{positions.Describe(files, true), dataset.Present, dataset.Offset, files.Behind(), files.Newest()}
}

func (s *stoppedServer) appendToAOF(text string) {
	_, increments, err := rdb.Listed(filepath.Join(s.dir, "appendonlydir", "appendonly.aof.manifest"))
	errtest.Must(s.t, err)
	last := increments[len(increments)-1]
	errtest.Must(s.t, os.WriteFile(last, append(s.read(last), text...), 0o600))
}

func (s *stoppedServer) read(path string) []byte {
	content, err := os.ReadFile(path)
	errtest.Must(s.t, err)
	return content
}

// persist returns commands after which a load of the AOF loses the field of a hash.
func persist(key string) string {
	return fmt.Sprintf("MULTI\nHSET %s f paid\nHPEXPIRE %[1]s 50 FIELDS 1 f\nHPERSIST %[1]s FIELDS 1 f\nEXEC", key)
}

//suite:ci
func TestReplayKeepsTheDataAndThePositionLong(t *testing.T) {
	t.Parallel()
	s := newStoppedServer(t)
	for _, key := range []string{"a", "b"} { // the second replay replaces the base of the first
		s.run(persist(key), "INCR n")
		before := s.position()
		time.Sleep(time.Second) // so that a new time would show
		if e := s.replay(converge.Replay{}); !strings.Contains(e.What, "a replay of its AOF") {
			t.Fatalf("%+v", e)
		}
		if after := s.position(); !reflect.DeepEqual(before, after) {
			t.Errorf("the position was %+v, and is %+v", before, after)
		}
		if e := s.replay(converge.Replay{FinalSnapshot: true, MetEngineBug: true}); e.What != "" {
			t.Errorf("a repeated replay: %+v", e)
		}
	}
	if got := s.run("HGET a f", "HGET b f", "GET n"); got != "paid paid 2" {
		t.Errorf("the server has %q", got)
	}
	old, _ := filepath.Glob(filepath.Join(s.dir, "kept", "*", "appendonlydir", "appendonly.aof.1.incr.aof"))
	if len(old) == 0 || !bytes.Contains(s.read(old[0]), []byte("HPERSIST")) {
		t.Errorf("the first AOF is not kept: %q", old)
	}
}

//suite:ci
func TestReplayNeverPreventsAStartLong(t *testing.T) {
	t.Parallel()
	const unfinished, failing = "*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n", "*2\r\n$4\r\nINCR\r\n$1\r\nh\r\n"
	for name, c := range map[string]struct {
		commands, appended string
		replay             converge.Replay
		event, want        string
	}{
		"no expiring field":        {commands: "HSET h f paid", want: "1 paid"},
		"a torn command":           {appended: "*2\r\n$4\r\nINCR\r\n$1", event: "a replay of", want: "1 paid"},
		"a torn transaction":       {appended: unfinished + "\x00\x00\x00", event: "a replay of", want: "1 paid"},
		"a command that fails":     {commands: "HSET h f paid\n" + persist("other"), appended: failing, event: "directly", want: "1 paid"},
		"a final snapshot":         {commands: persist("h") + "\nSAVE", replay: converge.Replay{FinalSnapshot: true}, event: "final", want: "1 paid"},
		"a missing final snapshot": {replay: converge.Replay{FinalSnapshot: true}, event: "a replay of", want: "1 paid"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStoppedServer(t)
			if c.commands == "" {
				c.commands = persist("h")
			}
			s.run("INCR n", c.commands)
			s.appendToAOF(c.appended)
			time.Sleep(100 * time.Millisecond) // until the expiry has passed
			if e := s.replay(c.replay); !strings.Contains(e.What, c.event) || (e.What == "") != (c.event == "") {
				t.Errorf("%+v", e)
			}
			if got := s.run("GET n", "HGET h f"); got != c.want {
				t.Errorf("the server has %q", got)
			}
			if _, err := os.Stat(filepath.Join(s.dir, "replay")); err == nil {
				t.Error("the scratch directory is left")
			}
		})
	}
}

// TestReplayRejectsASnapshotThatDoesNotLoadLong meets hazard E14, if the engine has it.
//
//suite:ci
func TestReplayRejectsASnapshotThatDoesNotLoadLong(t *testing.T) {
	t.Parallel()
	s := newStoppedServer(t)
	s.run(persist("h"), "XADD s 1-1 a 1", "XADD s 2-1 a 1", "XDEL s 2-1", "XTRIM s MINID 2-1", "SAVE")
	t.Log(s.replay(converge.Replay{FinalSnapshot: true}))
	if got := s.run("TYPE s"); got != "stream" {
		t.Errorf("the server has %q", got)
	}
}
