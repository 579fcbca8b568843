package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// nspawn is the systemd-nspawn process for one boot of a node. The node's init is its descendant.
type nspawn struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed when nspawn exits
	err   error         // valid once ended is closed
}

// launch is a script that joins the cgroups before "--" and execs the command after it.
const launch = `while [ "$1" != -- ]; do echo 0 >"$1/cgroup.procs"; shift; done; shift; exec "$@"`

// mountAndExec mounts the node's overlay. It runs in a separate mount namespace, so the mount
// cannot outlive the node.
const mountAndExec = `mount -t overlay overlay -o "$1" "$2"; shift 2; exec "$@"`

// Boot starts a node that is off. Use WaitRunning to wait for the boot to finish.
func (n *Node) Boot(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lab.closed.Err() != nil {
		return context.Cause(n.lab.closed)
	}
	if n.current() != nil {
		return fmt.Errorf("node %s is on already", n.Name)
	}
	if err := n.start(ctx); err != nil {
		return errors.Join(fmt.Errorf("booting %s: %w", n.Name, err), n.stop(context.WithoutCancel(ctx)))
	}
	return nil
}

func (n *Node) start(ctx context.Context) error {
	if err := n.plug(ctx); err != nil {
		return err
	}
	if err := n.writeUpper("/etc/hosts", []byte(n.lab.hosts()), 0o644); err != nil {
		return err
	}
	groups := cgroups(n.cgroup())
	for _, dir := range groups {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("a cgroup for the node: %w", err)
		}
	}
	console, err := os.OpenFile(n.console(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = console.Close() }()
	argv := slices.Concat([]string{"sh", "-ec", launch, "launch"}, groups, []string{"--",
		"unshare", "--mount", "--propagation", "slave", "--", "sh", "-ec", mountAndExec, "mount",
		"lowerdir=" + n.lab.base + ",upperdir=" + n.upper() + ",workdir=" + n.work(), n.root()}, n.nspawnArgs())
	// Do not use ctx: the node outlives this call.
	run := &nspawn{cmd: hostCommand(context.Background(), n.lab.ID, argv...), ended: make(chan struct{})}
	run.cmd.Stdout, run.cmd.Stderr = console, console
	if err := run.cmd.Start(); err != nil {
		return err
	}
	go func() {
		run.err = run.cmd.Wait()
		close(run.ended)
	}()
	n.stateMu.Lock()
	n.running = run
	n.stateMu.Unlock()
	return nil
}

func (n *Node) nspawnArgs() []string {
	args := []string{"systemd-nspawn", "--quiet", "--directory=" + n.root(), "--machine=" + n.machine(), "--hostname=" + n.Name,
		// The machine-id consists of the lab ID and the node number.
		"--uuid=" + fmt.Sprintf("%s00004000800000000000%04d", n.lab.ID[2:], n.number),
		"--network-namespace-path=" + n.network(), "--register=no", "--keep-unit", "--link-journal=no",
		"--resolv-conf=off", "--timezone=off", "--kill-signal=SIGRTMIN+3", "--console=read-only"}
	if n.netAdmin {
		args = append(args, "--capability=CAP_NET_ADMIN")
	}
	for _, d := range n.disks {
		args = append(args, "--bind="+d.host+":"+d.path)
	}
	return append(args, "--boot")
}

// hosts returns an /etc/hosts that lists all nodes.
func (l *Lab) hosts() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var b strings.Builder
	b.WriteString("127.0.0.1 localhost\n")
	for _, n := range l.nodes {
		fmt.Fprintf(&b, "%s %s\n", n.Address, n.Name)
	}
	return b.String()
}

// current returns the node's process, or nil if the node is off.
func (n *Node) current() *nspawn {
	n.stateMu.Lock()
	defer n.stateMu.Unlock()
	if n.running == nil {
		return nil
	}
	select {
	case <-n.running.ended: // shut down from within, or failed
		return nil
	default:
		return n.running
	}
}

// leader returns the host PID of the node's init.
func (n *Node) leader() (int, error) {
	run := n.current()
	if run == nil {
		text, _ := os.ReadFile(n.console())
		return 0, fmt.Errorf("node %s is off (its console ends with: %s)", n.Name, tail(string(text), 5))
	}
	pid, ok := initBelow(run.cmd.Process.Pid)
	if !ok {
		return 0, fmt.Errorf("node %s has no first process yet", n.Name)
	}
	return pid, nil
}

// WaitRunning waits until the node's systemd has finished booting. If units failed, it returns an
// error that names them.
func (n *Node) WaitRunning(ctx context.Context) error {
	last := "its systemd does not answer yet"
	for {
		if n.current() == nil {
			_, err := n.leader()
			return fmt.Errorf("waiting for %s: %w", n.Name, err)
		}
		r, err := n.runClient(ctx, "systemctl", "is-system-running")
		switch state := strings.TrimSpace(r.Stdout); {
		case err != nil:
			last = err.Error()
		case state == "running":
			return nil
		case state == "degraded":
			failed, _ := n.runClient(ctx, "systemctl", "--failed", "--plain", "--no-legend")
			return fmt.Errorf("units of %s failed at boot: %s", n.Name, strings.TrimSpace(failed.Stdout))
		case state != "":
			last = "it is " + state
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("waiting until %s runs: %w; last: %s", n.Name, err, last)
		}
	}
}

// On reports whether the node is running.
func (n *Node) On() bool { return n.current() != nil }
