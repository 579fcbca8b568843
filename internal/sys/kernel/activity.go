package kernel

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// State is what a process's main thread is doing.
type State int

// The states.
const (
	// Unknown means that the process is gone, or that /proc does not show enough.
	Unknown State = iota
	// Working means that it runs, or waits for a CPU, a disk, a child, or another thread that is working.
	Working
	// Exiting means that the process is dumping core or has given up its memory.
	Exiting
	// Stopped means that a signal or a debugger has stopped it.
	Stopped
	// Frozen means that its cgroup is frozen.
	Frozen
	// Sleeping means that it waits for anything else, such as a timer, a socket or a lock.
	Sleeping
)

// Activity is one sample of a process's main thread.
type Activity struct {
	State State
	// Switches counts how often the thread has left a CPU. It cannot run and wait again without raising it.
	Switches int64
}

// Inspect samples the main thread of a process in root, which has /proc and /sys. It needs no privileges, but sees more
// as the process's user or with CAP_SYS_PTRACE. None of the files that it reads waits for the process or its disk.
func Inspect(root fs.FS, pid int) Activity {
	p := procDir{root, pid}
	status := p.read("status")
	voluntary, found := numberAfter(status, "voluntary_ctxt_switches:")
	forced, _ := numberAfter(status, "nonvoluntary_ctxt_switches:")
	a := Activity{Switches: voluntary + forced}
	switch {
	case status == "":
	case strings.Contains(status, "\nCoreDumping:\t1") || !strings.Contains(status, "\nVmSize:"):
		a.State = Exiting
	case found && voluntary > 0: // a sandbox such as gVisor counts no switches
		a.State = p.state(stateLetter(status))
	}
	return a
}

// procDir is a process's directory in /proc.
type procDir struct {
	root fs.FS
	pid  int
}

// read returns a file, or "" if it cannot be read.
func (p procDir) read(name string) string {
	text, _ := fs.ReadFile(p.root, fmt.Sprintf("proc/%d/%s", p.pid, name))
	return string(text)
}

// stateLetter returns the letter by which proc_pid_status(5) names a thread's state, or "".
func stateLetter(status string) string {
	_, rest, _ := strings.Cut(status, "\nState:\t")
	return rest[:min(1, len(rest))]
}

func (p procDir) state(letter string) State {
	switch {
	case letter == "R":
		return Working
	case letter == "T":
		return Stopped
	case p.frozen(): // such a thread shows D with cgroup v1, and S with v2
		return Frozen
	case letter == "D":
		return Working
	}
	var call int
	_, err := fmt.Sscan(p.read("syscall"), &call)
	switch {
	case err == nil && writesOrForks(call): // some file systems sleep interruptibly, and a tracer can delay the call
		return Working
	case letter == "t" && err == nil:
		return Stopped
	case letter == "S":
		return p.sleepState()
	}
	return Unknown
}

// sleepState classifies an interruptible sleep by the kernel function in which the thread waits.
func (p procDir) sleepState() State {
	const fuseRequest, childExit, hidden = "request_wait_answer", "do_wait", "0"
	function, _, _ := strings.Cut(p.read("wchan"), ".") // without a compiler's suffix
	mayAwaitThread := strings.Contains(function, "futex") || function == hidden || function == ""
	if function == fuseRequest || function == childExit || mayAwaitThread && p.hasActiveThread() {
		return Working
	}
	return Sleeping
}

// hasActiveThread reports whether any thread runs, or waits for a CPU or a disk.
func (p procDir) hasActiveThread() bool {
	threads, _ := fs.ReadDir(p.root, fmt.Sprintf("proc/%d/task", p.pid)) // empty if the process has exited
	return slices.ContainsFunc(threads, func(thread fs.DirEntry) bool {
		letter := stateLetter(p.read(path.Join("task", thread.Name(), "status")))
		return letter == "R" || letter == "D"
	})
}

// frozen reports whether the process's cgroup, or an ancestor, has been frozen completely.
func (p procDir) frozen() bool {
	has := func(line string, file ...string) bool {
		text, _ := fs.ReadFile(p.root, path.Join("sys/fs/cgroup", path.Join(file...))) // missing in the other layouts
		return slices.Contains(strings.Split(string(text), "\n"), line)
	}
	for line := range strings.Lines(p.read("cgroup")) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		v1 := controllers == "freezer" && has("FROZEN", "freezer", group, "freezer.state")
		v2 := controllers == "" && has("frozen 1", group, "cgroup.events")
		hybrid := controllers == "" && has("frozen 1", "unified", group, "cgroup.events")
		if v1 || v2 || hybrid {
			return true
		}
	}
	return false
}
