package kernel

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestInspect(t *testing.T) {
	status := func(letter string) string {
		return "Name:\tredis-server\nState:\t" + letter + " (…)\nVmSize:\t1 kB\n" +
			"voluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t2\n"
	}
	in := func(call int) string { return fmt.Sprint(call, " 0x7 0x0\n") }
	const (
		call, wchan, thread = "proc/7/syscall", "proc/7/wchan", "proc/7/task/8/status"
		v1, v2              = "sys/fs/cgroup/freezer/a/freezer.state", "sys/fs/cgroup/b/cgroup.events"
	)
	type files = map[string]string
	for name, tc := range map[string]struct {
		letter string
		files  files
		want   State
	}{
		"running or waiting for a CPU":  {"R", nil, Working},
		"waiting for a disk":            {"D", nil, Working},
		"waiting for FUSE":              {"S", files{wchan: "request_wait_answer"}, Working},
		"waiting for its child":         {"S", files{wchan: "do_wait"}, Working},
		"an interruptible fsync":        {"S", files{call: in(syscall.SYS_FDATASYNC)}, Working},
		"a fork that a tracer delays":   {"t", files{call: in(syscall.SYS_CLONE)}, Working},
		"a debugger":                    {"t", files{call: in(syscall.SYS_EPOLL_PWAIT)}, Stopped},
		"a tracer, without permissions": {"t", nil, Unknown},
		"stopped just after an fsync":   {"T", files{call: in(syscall.SYS_FDATASYNC)}, Stopped},
		"asleep beside a busy thread":   {"S", files{wchan: "hrtimer_nanosleep", thread: status("R")}, Sleeping},
		"deadlocked":                    {"S", files{wchan: "futex_do_wait", thread: status("S")}, Sleeping},
		"waiting for a busy thread":     {"S", files{wchan: "futex_do_wait", thread: status("R")}, Working},
		"waiting for a thread's fsync":  {"S", files{wchan: "futex_wait_queue", thread: status("D")}, Working},
		"the same, without permissions": {"S", files{wchan: "0", thread: status("D")}, Working},
		"frozen by cgroup v1":           {"D", files{v1: "FROZEN\n"}, Frozen},
		"on a disk while freezing":      {"D", files{v1: "FREEZING\n"}, Working},
		"frozen by v2 after an fsync":   {"S", files{v2: "populated 1\nfrozen 1\n", call: in(syscall.SYS_FSYNC)}, Frozen},
		"not frozen by v2":              {"D", files{v2: "populated 1\nfrozen 0\n"}, Working},
		"dumping core":                  {"S", files{"proc/7/status": status("S") + "CoreDumping:\t1\n"}, Exiting},
		"switches are not counted":      {"S", files{"proc/7/status": "\nState:\tS\nVmSize:\t1\nvoluntary_ctxt_switches:\t0"}, Unknown},
	} {
		root := fstest.MapFS{
			"proc/7/status": {Data: []byte(status(tc.letter))}, "proc/7/cgroup": {Data: []byte("6:freezer:/a\n0::/b\n")},
		}
		for path, text := range tc.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := Inspect(root, 7); got.State != tc.want || tc.want != Unknown && got.Switches != 7 {
			t.Errorf("%s: got %+v, want state %d", name, got, tc.want)
		}
	}
}

// start runs a command until the test ends, and returns a function that waits for its state.
func start(t *testing.T, command ...string) (pid int, await func(State) Activity) {
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	errtest.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return cmd.Process.Pid, func(want State) (a Activity) {
		t.Helper()
		waittest.For(t, waittest.Limit, fmt.Sprint("the process has state ", want), func() bool {
			a = Inspect(os.DirFS("/"), cmd.Process.Pid)
			return a.State == want
		})
		return a
	}
}

func TestInspectRealProcess(t *testing.T) {
	pid, await := start(t, "sleep", "600")
	asleep := await(Sleeping)
	errtest.Must(t, syscall.Kill(pid, syscall.SIGSTOP))
	if stopped := await(Stopped); stopped.Switches <= asleep.Switches {
		t.Errorf("the thread has run, but its switches went from %d to %d", asleep.Switches, stopped.Switches)
	}
	errtest.Must(t, syscall.Kill(pid, syscall.SIGKILL))
	await(Exiting)
}
