package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/e2e/harness/loopdisk"
)

const (
	// firstGID plus a node's number is the group of its processes. The packet filter marks their connections with it,
	// because all loopback connections have the same source address.
	firstGID = 61000
)

// hosts are the six nodes of one run. Each has an address, a disk and a boot ID.
type hosts struct {
	m     *machine
	logs  string
	disks map[int]*os.File
	// off and cut list the nodes that have no power, and those that are partitioned from the others.
	off, cut []int
	starts   int
}

func allNodes() []int { return []int{1, 2, 3, 4, 5, 6} }

// zoneOf puts n1 and n6, n2 and n4, and n3 and n5 together, so that n1 to n3 and their replicas differ in zone.
func zoneOf(node int) string { return "abcbca"[node-1 : node] }

func except(nodes []int, unwanted ...int) []int {
	return slices.DeleteFunc(slices.Clone(nodes), func(n int) bool { return slices.Contains(unwanted, n) })
}

func newHosts(ctx context.Context, m *machine, logs string) (*hosts, error) {
	h := &hosts{m: m, logs: logs, disks: map[int]*os.File{}}
	if err := errors.Join(os.RemoveAll(logs), os.MkdirAll(logs, 0o755)); err != nil {
		return nil, err
	}
	for _, node := range allNodes() {
		if err := errors.Join(h.createDisk(ctx, node), h.newBootID(node)); err != nil {
			return nil, err
		}
	}
	return h, h.filter(ctx)
}

func (h *hosts) dir(node int) string { return filepath.Join(h.m.temp, nodeName(node)) }

// reachable returns the nodes that have power and are not partitioned.
func (h *hosts) reachable() []int { return except(allNodes(), slices.Concat(h.off, h.cut)...) }

func (h *hosts) createDisk(ctx context.Context, node int) error {
	image, err := os.Create(h.dir(node) + ".image")
	if err != nil {
		return err
	}
	defer image.Close()
	if err := errors.Join(image.Truncate(4<<30), os.Mkdir(h.dir(node), 0o700)); err != nil {
		return err
	}
	_, err = command(ctx, "mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=1,lazy_journal_init=1", image.Name())
	if err != nil {
		return err
	}
	if h.disks[node], err = loopdisk.Attach(image); err != nil {
		return err
	}
	return h.mount(node)
}

func (h *hosts) mount(node int) error {
	return unix.Mount(h.disks[node].Name(), h.dir(node), "ext4", 0, "noinit_itable")
}

// remount waits until nothing uses a node's file system, so that the new mount reads the device.
func (h *hosts) remount(ctx context.Context, node int) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupLimit)
	defer cancel()
	err := poll(ctx, sizePoll, "the disk is unmounted", func() error { return unix.Unmount(h.dir(node), 0) })
	if err != nil {
		return err
	}
	err = poll(ctx, sizePoll, "the disk is released", func() error {
		exclusive, err := os.OpenFile(h.disks[node].Name(), os.O_RDONLY|os.O_EXCL, 0)
		if err != nil {
			return err
		}
		return exclusive.Close()
	})
	if err != nil {
		return err
	}
	return h.mount(node)
}

func (h *hosts) newBootID(node int) error {
	return os.WriteFile(h.dir(node)+".boot_id", []byte(uuid.NewString()+"\n"), 0o600)
}

// install writes a file to a node's disk, where it survives a power cut, and returns its path.
func (h *hosts) install(node int, name, text string) (string, error) {
	path := filepath.Join(h.dir(node), name)
	return path, errors.Join(os.WriteFile(path, []byte(text), 0o600), loopdisk.Sync(h.dir(node), h.disks[node].Name()))
}

// start runs a daemon on a node.
func (h *hosts) start(node int, name string, argv ...string) error {
	const script = `mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`
	h.starts++
	log := filepath.Join(h.logs, fmt.Sprintf("%s-%s.%02d.log", nodeName(node), name, h.starts))
	confine := []string{"--mount", "--propagation", "slave", "--setgid", strconv.Itoa(firstGID + node),
		"--wd", h.dir(node), "sh", "-c", script, h.dir(node) + ".boot_id"}
	_, err := startDaemon(log, "unshare", append(confine, argv...)...)
	return err
}

// dialer makes connections that count as a node's own.
func (h *hosts) dialer(node int) func(ctx context.Context, network, addr string) (net.Conn, error) {
	mark := func(_, _ string, conn syscall.RawConn) error {
		var markErr error
		err := conn.Control(func(fd uintptr) {
			markErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, firstGID+node)
		})
		return errors.Join(err, markErr)
	}
	return (&net.Dialer{Timeout: clientTimeout, Control: mark}).DialContext
}

// filter drops the packets of the nodes that are off or cut.
func (h *hosts) filter(ctx context.Context) error {
	var marks, drops strings.Builder
	for _, node := range allNodes() {
		gid, address := firstGID+node, h.m.host(node)
		fmt.Fprintf(&marks, "ct state new meta skgid %d ct mark set %[1]d; meta mark %[1]d ct mark set %[1]d; ", gid)
		if slices.Contains(h.off, node) {
			fmt.Fprintf(&drops, "ct mark %d drop; ct original ip daddr %s drop; ip daddr %[2]s drop; ip saddr %[2]s drop; ",
				gid, address)
		} else if slices.Contains(h.cut, node) {
			fmt.Fprintf(&drops, "ct mark %d ct original ip daddr != %s drop; ", gid, address)
			fmt.Fprintf(&drops, "ct mark != %d ct original ip daddr %s drop; ", gid, address)
		}
	}
	_, err := command(ctx, "nft", "add table ip bench; flush table ip bench; table ip bench { "+
		"chain sent { type filter hook output priority 0; "+marks.String()+"}; "+
		"chain received { type filter hook input priority 0; "+drops.String()+"}; }")
	return err
}

// partition cuts the nodes off, and reconnects all others.
func (h *hosts) partition(ctx context.Context, nodes ...int) error {
	h.cut = nodes
	return h.filter(ctx)
}

// powerOff stops the nodes at one moment, which it returns. Peers see no connection close, and unsynced data is lost.
func (h *hosts) powerOff(ctx context.Context, nodes ...int) (time.Time, error) {
	var dirs []string
	for _, node := range nodes {
		dirs = append(dirs, h.dir(node))
	}
	_, err := freezeUnder(dirs...)
	at := time.Now()
	pids, again := freezeUnder(dirs...) // a process may have forked during the first pass
	for _, node := range nodes {
		err = errors.Join(err, h.saveServerLogs(node), loopdisk.CutPower(h.dir(node), h.disks[node].Name()))
	}
	h.off = append(h.off, nodes...)
	return at, errors.Join(err, again, h.filter(ctx), endProcesses(ctx, syscall.SIGKILL, pids...))
}

// powerOn gives the nodes their disks and network back. The caller starts their daemons.
func (h *hosts) powerOn(ctx context.Context, nodes ...int) error {
	for _, node := range nodes {
		if err := errors.Join(h.remount(ctx, node), h.newBootID(node)); err != nil {
			return err
		}
	}
	h.off = except(h.off, nodes...)
	return h.filter(ctx)
}

// saveServerLogs copies the logs that the agent's servers write to a node's disk.
func (h *hosts) saveServerLogs(node int) error {
	paths, err := filepath.Glob(filepath.Join(h.dir(node), "data", "*", "redis.log"))
	for _, path := range paths {
		text, readErr := os.ReadFile(path)
		name := fmt.Sprintf("%s-%s.%02d.log", nodeName(node), filepath.Base(filepath.Dir(path)), h.starts)
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(h.logs, name), text, 0o600))
	}
	return err
}

// close ends all processes of the run, and unmounts the disks.
func (h *hosts) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), cleanupLimit)
	defer cancel()
	_, err := h.powerOff(ctx, except(allNodes(), h.off...)...)
	if h.m.consul != nil {
		err = errors.Join(err, h.m.consul.stop())
	}
	for node, disk := range h.disks {
		err = errors.Join(err, unix.Unmount(h.dir(node), unix.MNT_DETACH), disk.Close())
	}
	return err
}
