//go:build long

package newest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/e2e/harness/restartlog"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// node is a node of a lab, with its own disk and boot ID.
type node struct {
	*disk
	name string
	// logs, bootFile and earlier are not on the disk. earlier holds the copy for a rollback.
	logs, bootFile, earlier string
	paused                  bool
	// target is the phase of a restart that the next power cut should hit.
	target restartlog.Phase
}

func newNode(t *testing.T, labDir, name string) *node {
	n := &node{disk: newDisk(t, filepath.Join(labDir, name)), name: name, logs: filepath.Join(labDir, "log", name), earlier: t.TempDir()}
	errtest.Must(t, errors.Join(os.MkdirAll(n.logs, 0o700), os.Symlink(n.logs, filepath.Join(n.dir, "log"))))
	return n
}

// command returns a redfleet command that sees the node's boot ID, as do the processes that it starts.
func (n *node) command(args ...string) *exec.Cmd {
	if n.bootFile == "" {
		return redfleet(args...)
	}
	const script = `mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`
	cmd := redfleet(args...)
	wrapped := exec.Command("unshare", "--mount", "--propagation", "slave", "sh", "-c", script, n.bootFile)
	wrapped.Args, wrapped.Env = append(wrapped.Args, cmd.Args...), cmd.Env
	return wrapped
}

func (n *node) newBootID() {
	n.bootFile = filepath.Join(n.t.TempDir(), "boot_id")
	errtest.Must(n.t, os.WriteFile(n.bootFile, []byte(uuid.NewString()+"\n"), 0o444))
}

// processesIn returns the test's processes that work in or below a directory. `redfleet lab status` would not recognize
// those with another boot ID.
func processesIn(dir string) (pids []int) {
	links, _ := filepath.Glob("/proc/[0-9]*")
	for _, link := range links {
		if cwd, _ := os.Readlink(link + "/cwd"); strings.HasPrefix(cwd+"/", dir+"/") {
			pid, _ := strconv.Atoi(filepath.Base(link))
			pids = append(pids, pid)
		}
	}
	return pids
}

func signalAll(pids []int, signal syscall.Signal) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, signal) // it may have exited
	}
}

func killAllIn(t *testing.T, dir string) {
	waittest.For(t, time.Minute, "the exit of the processes in "+dir, func() bool {
		pids := processesIn(dir)
		signalAll(pids, syscall.SIGKILL)
		return len(pids) == 0
	})
}

// mainProcesses returns the processes of a part (agent, coordinator, redis or sentinel), without their children.
func (n *node) mainProcesses(part string) (pids []int) {
	for _, pid := range processesIn(n.dir) {
		cwd, _ := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
		args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		matches := strings.HasPrefix(filepath.Base(cwd), part+"-") || strings.Contains(string(args), "\x00"+part+"\x00")
		if session, _ := unix.Getsid(pid); matches && session == pid {
			pids = append(pids, pid)
		}
	}
	return pids
}

func (n *node) freeze() {
	for range 2 { // a process may have forked during the first pass
		signalAll(processesIn(n.dir), syscall.SIGSTOP)
	}
	n.paused = true
}

func (n *node) resume() {
	signalAll(processesIn(n.dir), syscall.SIGCONT)
	n.paused = false
}

func (n *node) start() {
	fleettest.Exec(n.command("lab", "start", n.name, "--dir", filepath.Dir(n.dir))).Must(n.t)
}

// powerOff ends a frozen node.
func (n *node) powerOff() {
	killAllIn(n.t, n.dir)
	n.paused = false
	n.saveLogs()
	n.cutPower()
	n.removeLogs()
	n.newBootID()
}

// stop does what the systemd units do at a shutdown. It returns the result of the stop hook.
func (n *node) stop() fleettest.Result {
	hook := n.prepareStop()
	for _, part := range []string{"redis", "sentinel", "coordinator"} {
		n.terminate(part)
	}
	killAllIn(n.t, n.dir)
	n.saveLogs()
	n.removeLogs()
	n.sync()
	return hook
}

// prepareStop does what precedes the servers' SIGTERM.
func (n *node) prepareStop() fleettest.Result {
	n.terminate("agent")
	hook := n.command("yield", "--config", filepath.Join(n.dir, "agent.toml"), "--wait", "2s")
	if pids := n.mainProcesses("redis"); len(pids) > 0 { // systemd sets this for ExecStop
		hook.Env = append(hook.Env, fmt.Sprint("MAINPID=", pids[0]))
	}
	return fleettest.Exec(hook)
}

// terminate repeats SIGTERM as the server's unit does, because Redis ignores it while writing its first AOF.
func (n *node) terminate(part string) {
	var sent time.Time
	waittest.For(n.t, time.Minute, "the exit of "+part+" on "+n.name, func() bool {
		pids := n.mainProcesses(part)
		if sent.IsZero() || part == "redis" && time.Since(sent) > 2*time.Second {
			signalAll(pids, syscall.SIGTERM)
			sent = time.Now()
		}
		time.Sleep(50 * time.Millisecond) // reading every process is expensive
		return len(pids) == 0
	})
}

func (n *node) glob(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(n.dir, pattern))
	errtest.Must(n.t, err)
	return paths
}

func (n *node) remove(pattern string) {
	for _, path := range n.glob(pattern) {
		errtest.Must(n.t, os.RemoveAll(path))
	}
}

// saveLogs appends the logs of the servers and sentinels to files that no fault affects.
func (n *node) saveLogs() {
	for _, path := range n.glob("data/*/*.log") {
		name := filepath.Base(filepath.Dir(path)) + ".log"
		saved, err := os.OpenFile(filepath.Join(n.logs, name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		errtest.Must(n.t, err)
		_, err = saved.WriteString(fleettest.ReadFile(n.t, path))
		errtest.Must(n.t, errors.Join(err, saved.Close()))
	}
}

func (n *node) removeLogs() { n.remove("data/*/*.log") }

// copyDisk freezes the node briefly, so that the copy is of one moment.
func (n *node) copyDisk() {
	n.freeze()
	defer n.resume()
	fleettest.Output(n.t, "cp", "-a", filepath.Join(n.dir, "data"), filepath.Join(n.dir, "state"), n.earlier)
}

func (n *node) rollBack(dirs ...string) {
	for _, dir := range dirs {
		n.remove(dir)
		fleettest.Output(n.t, "cp", "-a", filepath.Join(n.earlier, dir), n.dir)
	}
	n.removeLogs()
	n.sync()
}

func (n *node) wipe() {
	n.remove("data/redis-*")
	n.sync()
}
