package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// enter returns a command prefix that enters the node's namespaces to talk to its systemd. It drops
// all capabilities that nsenter does not need, so that the command cannot set the host's clock or
// load modules.
func enter(leader int) []string {
	return []string{
		"setpriv", "--bounding-set=-all,+sys_admin,+sys_chroot,+sys_ptrace,+dac_override,+dac_read_search", "--",
		"nsenter", "--target=" + strconv.Itoa(leader), "--mount", "--pid", "--ipc", "--uts", "--net", "--cgroup", "--",
	}
}

// runClient runs a client of the node's systemd.
func (n *Node) runClient(ctx context.Context, argv ...string) (Result, error) {
	return n.inside(ctx, nil, argv...)
}

func (n *Node) inside(ctx context.Context, stdin io.Reader, argv ...string) (Result, error) {
	leader, err := n.leader()
	if err != nil {
		return Result{}, err
	}
	ctx, cancel := n.lab.context(ctx)
	defer cancel()
	return capture(ctx, n.lab.ID, stdin, slices.Concat(enter(leader), argv)...)
}

// Run runs a command as root in a transient service on the node, with the node's capabilities,
// cgroup and limits, and waits for it. A nonzero Result.Code is not an error; 127 means command not
// found. The command is killed when ctx is done, but a frozen node may still run it after thawing.
func (n *Node) Run(ctx context.Context, argv ...string) (Result, error) {
	return n.RunInput(ctx, nil, argv...)
}

// RunInput is like Run but supplies standard input.
func (n *Node) RunInput(ctx context.Context, stdin io.Reader, argv ...string) (Result, error) {
	if len(argv) == 0 {
		return Result{}, errors.New("no command to run")
	}
	n.stateMu.Lock()
	n.runs++
	unit := fmt.Sprintf("redfleet-test-run-%d", n.runs)
	n.stateMu.Unlock()
	defer n.killAtEnd(ctx, unit)()
	run := []string{"systemd-run", "--quiet", "--wait", "--pipe", "--collect", "--unit=" + unit, "--service-type=exec", "--"}
	// A marker line on stderr distinguishes the command's failures from those of systemd-run, which
	// have the same exit status.
	for _, word := range append([]string{"/bin/sh", "-c", `echo "$0" >&2; exec "$@"`, unit}, argv...) {
		run = append(run, strings.ReplaceAll(word, "$", "$$")) // systemd expands $NAME
	}
	r, err := n.inside(ctx, stdin, run...)
	if err != nil {
		return r, fmt.Errorf("running %s on %s: %w", argv[0], n.Name, err)
	}
	rest, reached := strings.CutPrefix(r.Stderr, unit+"\n")
	if !reached && strings.HasPrefix(r.Stderr, unit+": 1: Syntax error") && rewound(stdin) {
		// A daemon-reload between creating and starting the unit made systemd reread it without
		// unescaping. Nothing ran, so retry.
		return n.RunInput(ctx, stdin, argv...)
	}
	if !reached {
		return r, fmt.Errorf("running %s on %s: systemd did not start it: %s", argv[0], n.Name, strings.TrimSpace(r.Stderr))
	}
	r.Stderr = rest
	return r, nil
}

// rewound rewinds stdin and reports whether it can be reused.
func rewound(stdin io.Reader) bool {
	if stdin == nil {
		return true
	}
	from, can := stdin.(io.Seeker)
	if !can {
		return false
	}
	_, err := from.Seek(0, io.SeekStart)
	return err == nil
}

// killAtEnd kills the unit if ctx is canceled before done is called. done waits for a kill in
// progress, which gives up on an unresponsive node.
func (n *Node) killAtEnd(ctx context.Context, unit string) (done func()) {
	killed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(killed)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_, _ = n.runClient(ctx, "systemctl", "kill", "--signal=KILL", unit)
	})
	return func() {
		if !stop() {
			<-killed
		}
	}
}

// putScript replaces a file atomically.
const putScript = `set -eu
mkdir -p "$(dirname "$1")"
temp=$(mktemp "$1.XXXXXX")
trap 'rm -f "$temp"' EXIT
cat >"$temp"
chmod "$2" "$temp"
mv -f "$temp" "$1"`

// PutFile writes a root-owned file at an absolute path, creating its parents. The write is atomic
// on a running node. The node may also be off.
func (n *Node) PutFile(ctx context.Context, path string, content []byte, mode os.FileMode) error {
	if err := checkPath(path); err != nil {
		return fmt.Errorf("putting a file on %s: %w", n.Name, err)
	}
	if n.current() == nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		if err := n.writeUpper(path, content, mode); err != nil {
			return fmt.Errorf("putting %s on %s, which is off: %w", path, n.Name, err)
		}
		return nil
	}
	r, err := n.RunInput(ctx, strings.NewReader(string(content)), "/bin/sh", "-c", putScript, "put", path, fmt.Sprintf("%04o", mode.Perm()))
	if err == nil && r.Code != 0 {
		err = errors.New(strings.TrimSpace(r.Stderr))
	}
	if err != nil {
		return fmt.Errorf("putting %s on %s: %w", path, n.Name, err)
	}
	return nil
}

// Journal returns the unit's journal for all boots, oldest entry first.
func (n *Node) Journal(ctx context.Context, unit string) (string, error) {
	r, err := n.Run(ctx, "journalctl", "--no-pager", "--quiet", "--output=short-precise", "--unit="+unit)
	if err == nil && r.Code != 0 {
		err = errors.New(strings.TrimSpace(r.Stderr))
	}
	if err != nil {
		return "", fmt.Errorf("the journal of %s on %s: %w", unit, n.Name, err)
	}
	return r.Stdout, nil
}
