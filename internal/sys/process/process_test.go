package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/sirupsen/logrus"
	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/process/supervisortest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestMain(m *testing.M) {
	if at := os.Getenv(asSupervisor); at != "" {
		os.Exit(cutSupervisor(at, os.Args[1], os.Args[2]))
	}
	goleak.VerifyTestMain(m)
}

func quiet() logrus.FieldLogger {
	log := logrus.New()
	log.SetOutput(io.Discard)
	return log
}

func TestConformance(t *testing.T) {
	supervisortest.Run(t, supervisortest.Options{
		New: func(t *testing.T) func() supervisortest.Supervisor {
			dir := t.TempDir()
			return func() supervisortest.Supervisor { return New(dir, quiet()) }
		},
		StillRunning: ErrStillRunning,
		NoProgram:    ErrNoProgram,
	})
}

// setup returns a supervisor in a new directory, and a unit that is killed when the test ends.
func setup(t *testing.T) (*Supervisor, fleet.Unit, context.Context) {
	t.Helper()
	dir := t.TempDir()
	s := New(filepath.Join(dir, "units"), quiet())
	u := fleet.Unit{
		Name: "redis-main-6379", Argv: []string{"/bin/sleep", "600"},
		Dir: dir, Log: filepath.Join(dir, "log"),
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	t.Cleanup(func() {
		defer cancel()
		_ = s.Close()
		last := New(filepath.Join(dir, "units"), quiet())
		if err := last.Kill(ctx, u.Name); err != nil {
			t.Errorf("clean up: %v", err)
		}
		if err := last.Close(); err != nil {
			t.Error(err)
		}
	})
	return s, u, ctx
}

func start(t *testing.T, ctx context.Context, s *Supervisor, u fleet.Unit) fleet.UnitStatus {
	t.Helper()
	if err := s.Start(ctx, u); err != nil {
		t.Fatalf("start: %v", err)
	}
	st, err := s.Status(ctx, u.Name)
	if err != nil {
		t.Fatalf("status: %v", err)
	}
	return st
}

func TestKillAndList(t *testing.T) {
	t.Parallel()
	s, u, ctx := setup(t)
	start(t, ctx, s, u)
	if err := s.Kill(ctx, u.Name); err != nil {
		t.Fatalf("kill: %v", err)
	}
	st, err := s.Status(ctx, u.Name)
	if err != nil || st.State != fleet.UnitFailed || st.Exit != "signal: killed" {
		t.Errorf("status after kill: %+v, %v", st, err)
	}
	names, err := s.List()
	if diff := cmp.Diff([]fleet.InstanceID{u.Name}, names); err != nil || diff != "" {
		t.Errorf("list: %v\n%s", err, diff)
	}
}

// TestExitSeenByTwoSupervisors checks that the exit status survives when a second supervisor, as in
// `lab kill`, watches the same process.
func TestExitSeenByTwoSupervisors(t *testing.T) {
	t.Parallel()
	s, u, ctx := setup(t)
	other := New(s.dir, quiet())
	defer func() { _ = other.Close() }()
	for range 100 {
		start(t, ctx, s, u)
		if err := other.Kill(ctx, u.Name); err != nil {
			t.Fatalf("kill: %v", err)
		}
		<-s.Exits()
		<-other.Exits()
		if st, err := s.Status(ctx, u.Name); err != nil || st.Exit != "signal: killed" {
			t.Fatalf("status after kill: %+v, %v", st, err)
		}
	}
}

// TestLeftovers checks that the child of a killed process delays the next start only if it may be
// saving the newest data.
func TestLeftovers(t *testing.T) {
	t.Parallel()
	for title, work := range map[string]string{
		"redis-rdb-bgsave 127.0.0.1:6379":  "sleep 1; echo >saved",
		"redis-aof-rewrite 127.0.0.1:6379": "exec -a redis-aof-rewrite sleep 600",
		"valkey-rdb-to-replicas":           "exec -a valkey-rdb-to-replicas sleep 600",
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			s, u, ctx := setup(t)
			next := u
			u.Argv = []string{"/bin/bash", "-c", `(exec -a "$0" bash -c 'echo >began; '"$1") & wait`, title, work}
			start(t, ctx, s, u)
			waittest.NoError(t, waittest.Limit, func() error { _, err := os.Stat(filepath.Join(u.Dir, "began")); return err })
			errtest.Must(t, s.Kill(ctx, u.Name))
			start(t, ctx, s, next)
			if _, err := os.Stat(filepath.Join(u.Dir, "saved")); err != nil && strings.Contains(work, "saved") {
				t.Errorf("it did not wait for the save: %v", err)
			}
		})
	}
}

// TestStartAgainAtOnce checks that process exit releases the lock, so a restart never waits.
func TestStartAgainAtOnce(t *testing.T) {
	t.Parallel()
	s, u, ctx := setup(t)
	seen := map[string]bool{}
	for range 10 {
		seen[start(t, ctx, s, u).Invocation] = true
		errtest.Must(t, s.Kill(ctx, u.Name))
	}
	if len(seen) != 10 {
		t.Errorf("%d invocations of 10 starts", len(seen))
	}
}

// TestLeftover checks that a child of the previous process, such as a background save, blocks the
// start, since it may still write the unit's files.
func TestLeftover(t *testing.T) {
	t.Parallel()
	s, u, ctx := setup(t)
	u.Argv = []string{"/bin/sh", "-c", `sleep 600 & echo child $!; wait`}
	start(t, ctx, s, u)
	child := 0
	waittest.For(t, waittest.Limit, "the child is there", func() bool {
		b, _ := os.ReadFile(u.Log)
		_, err := fmt.Sscanf(string(b), "child %d\n", &child)
		return err == nil
	})
	errtest.Must(t, s.Kill(ctx, u.Name))
	// Long enough for Start to find the child on a busy host.
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	err := s.Start(short, u)
	if err == nil || !strings.Contains(err.Error(), strconv.Itoa(child)) {
		t.Errorf("start alongside the child %d: %v", child, err)
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v is no deadline", err)
	}
	started := make(chan error, 1)
	go func() { started <- s.Start(ctx, u) }()
	errtest.Must(t, syscall.Kill(child, syscall.SIGKILL))
	if err := <-started; err != nil {
		t.Errorf("start after the end of the child: %v", err)
	}
	// The second process has a child too, which must not outlive the test.
	waittest.For(t, waittest.Limit, "the second child is there", func() bool {
		b, _ := os.ReadFile(u.Log)
		lines := strings.Split(strings.TrimSpace(string(b)), "\n")
		if len(lines) != 2 {
			return false
		}
		_, err := fmt.Sscanf(lines[1], "child %d", &child)
		return err == nil
	})
	errtest.Must(t, syscall.Kill(child, syscall.SIGKILL))
}

// TestReusedPid checks that a process that reuses the recorded PID is not mistaken for the unit's.
func TestReusedPid(t *testing.T) {
	t.Parallel()
	mine, err := identify(os.Getpid())
	errtest.Must(t, err)
	tasks, err := os.ReadDir("/proc/self/task")
	errtest.Must(t, err)
	thread := mine.PID
	for i := 0; thread == mine.PID; i++ { // Go's runtime always has several
		thread, _ = strconv.Atoi(tasks[i].Name())
	}
	for _, c := range []struct {
		name string
		edit func(*identity)
	}{
		{"another start time", func(id *identity) { id.Start-- }},
		{"another boot", func(id *identity) { id.Boot = "00000000-0000-0000-0000-000000000000" }},
		{"a thread", func(id *identity) { id.PID, id.Start = thread, id.Start-1 }},
		{"no such pid", func(id *identity) { id.PID = 1 << 30 }},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, u, ctx := setup(t)
			id := mine
			c.edit(&id)
			errtest.Must(t, writeRecord(s.recordPath(u.Name), record{Process: id}))
			if err := s.Stop(ctx, u.Name); err != nil {
				t.Errorf("stop: %v", err)
			}
			st, err := s.Status(ctx, u.Name)
			if err != nil || st.State != fleet.UnitFailed || st.PID != 0 {
				t.Errorf("status: %+v, %v", st, err)
			}
			if st := start(t, ctx, s, u); st.PID == os.Getpid() || st.State != fleet.UnitActive {
				t.Errorf("status after start: %+v", st)
			}
		})
	}
}

func TestDamagedRecord(t *testing.T) {
	t.Parallel()
	s, u, ctx := setup(t)
	errtest.Must(t, os.WriteFile(s.recordPath(u.Name), []byte(`{"process":`), 0o600))
	err := s.Start(ctx, u)
	if err == nil || !strings.Contains(err.Error(), s.recordPath(u.Name)) {
		t.Errorf("start with a damaged record: %v", err)
	}
	errtest.Must(t, os.Remove(s.recordPath(u.Name)))
	start(t, ctx, s, u)
}

func TestNamesStayInTheDirectory(t *testing.T) {
	t.Parallel()
	s, u, ctx := setup(t)
	for _, name := range []fleet.InstanceID{"", ".", "..", "../x", "a/b", ".hidden", "a b"} {
		u.Name = name
		if err := s.Start(ctx, u); err == nil {
			t.Errorf("a unit named %q was started", name)
		}
	}
	u.Name = "redis-main-6379"
}

func TestClosed(t *testing.T) {
	t.Parallel()
	s, u, ctx := setup(t)
	start(t, ctx, s, u)
	for range 2 {
		if err := s.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	}
	if _, open := <-s.Exits(); open {
		t.Error("Exits delivers a value after Close")
	}
	if err := s.Start(ctx, u); !errors.Is(err, ErrClosed) {
		t.Errorf("start after close: %v", err)
	}
}

// TestNotice checks that STOPPING=1 is reported while the process still runs, also by a later
// supervisor, and that other notifications are ignored.
func TestNotice(t *testing.T) {
	t.Parallel()
	s, u, ctx := setup(t)
	u.Notify = true
	u.Argv = []string{"/bin/sh", "-c", "echo $NOTIFY_SOCKET; exec sleep 600"}
	start(t, ctx, s, u)
	var at string
	waittest.For(t, waittest.Limit, "the process knows where to", func() bool {
		b, _ := os.ReadFile(u.Log)
		at = strings.TrimSpace(string(b))
		return at != ""
	})
	messages := func(s *Supervisor) {
		waittest.For(t, waittest.Limit, "the supervisor listens", func() bool {
			w, err := s.find(u.Name)
			return err == nil && w.notify.Load() != nil
		})
		conn, err := net.Dial("unixgram", at)
		errtest.Must(t, err)
		defer func() { _ = conn.Close() }()
		for range 100 { // must not block although nothing reads Exits
			if _, err := conn.Write([]byte("STATUS=MASTER <-> REPLICA sync: Finished with success.\n")); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := conn.Write([]byte("STOPPING=1\n")); err != nil {
			t.Fatal(err)
		}
		select {
		case name := <-s.Exits():
			if name != u.Name {
				t.Errorf("an exit of %q was reported", name)
			}
		case <-ctx.Done():
			t.Fatal("the notice was not received")
		}
		if st, err := s.Status(ctx, u.Name); err != nil || st.State != fleet.UnitActive {
			t.Errorf("%+v, %v", st, err)
		}
		if len(s.exits) > 0 {
			t.Error("reported twice")
		}
	}
	messages(s)

	// Keep the socket open after Close, as a child between fork and exec does.
	w, err := s.find(u.Name)
	errtest.Must(t, err)
	inherited, err := w.notify.Load().File()
	errtest.Must(t, err)
	errtest.Must(t, s.Close())
	later := New(s.dir, quiet())
	defer func() { _ = later.Close() }()
	errtest.Must(t, inherited.Close())
	messages(later)
}
