package kube

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const cgroupPrefix = "redfleet-kube-"

// newCgroups returns a new directory name in each hierarchy. They are below this process's cgroups, so that its limits
// apply to the cluster.
func newCgroups() ([]string, error) {
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		return nil, errors.New("a test cluster needs cgroup v1; boot with systemd.unified_cgroup_hierarchy=0")
	}
	text, err := os.ReadFile("/proc/self/cgroup")
	name := cgroupPrefix + rand.Text()[:8]
	var dirs []string
	for line := range strings.FieldsSeq(string(text)) {
		fields := strings.SplitN(line, ":", 3)
		parent := filepath.Join("/sys/fs/cgroup", cmp.Or(strings.TrimPrefix(fields[1], "name="), "unified"), fields[2])
		if _, err := os.Stat(parent); err == nil {
			dirs = append(dirs, filepath.Join(parent, name))
		}
	}
	return dirs, err
}

func (c *Cluster) createCgroups() error {
	for _, root := range c.cgroups {
		for _, part := range append([]string{"", control, apiServer}, Nodes()...) {
			dir := filepath.Join(root, part)
			if err := os.Mkdir(dir, 0o755); err != nil {
				return err
			}
			for _, name := range []string{"cpuset.cpus", "cpuset.mems"} { // a cpuset starts empty
				if value, err := os.ReadFile(filepath.Join(filepath.Dir(dir), name)); err == nil {
					if err := os.WriteFile(filepath.Join(dir, name), value, 0); err != nil {
						return err
					}
				}
			}
		}
		// By default the whole cluster would get as much CPU as one process, and probes would fail on a busy host.
		shares := filepath.Join(root, "cpu.shares")
		if _, err := os.Stat(shares); err == nil {
			if err := os.WriteFile(shares, []byte("8192"), 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeAbandoned removes the empty cgroups of clusters that were killed along with their owner.
func removeAbandoned(siblings []string) {
	for _, sibling := range siblings {
		dirs, _ := filepath.Glob(filepath.Join(filepath.Dir(sibling), cgroupPrefix+"*"))
		for _, dir := range dirs {
			info, err := os.Stat(dir)
			if err == nil && time.Since(info.ModTime()) > time.Minute && len(processes(dir)) == 0 {
				_ = removeCgroup(dir) // another run may be doing the same
			}
		}
	}
}

// subtree returns a cgroup and its descendants, parents first, or nothing if it does not exist.
func subtree(root string) []string {
	var dirs []string
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() { // cgroups disappear during the walk
			dirs = append(dirs, path)
		}
		return nil
	})
	return dirs
}

// removeCgroups removes a subtree of the cluster's cgroups. A cgroup stays busy briefly after its last process exits.
func (c *Cluster) removeCgroups(ctx context.Context, path string) error {
	for _, root := range c.cgroups {
		if err := await(ctx, func() error { return removeCgroup(filepath.Join(root, path)) }); err != nil {
			return err
		}
	}
	return nil
}

func removeCgroup(root string) error {
	for _, dir := range slices.Backward(subtree(root)) {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// processes returns the PIDs in a cgroup and its descendants.
func processes(root string) []int {
	var pids []int
	for _, dir := range subtree(root) {
		pids = append(pids, ownProcesses(dir)...)
	}
	return pids
}

func ownProcesses(dir string) []int {
	text, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs")) // empty if the cgroup has been removed
	var pids []int
	for field := range strings.FieldsSeq(string(text)) {
		if pid, err := strconv.Atoi(field); err == nil && pid > 0 {
			pids = append(pids, pid)
		}
	}
	return pids
}

// kill kills the processes of a part, or of the whole cluster if part is empty, and waits until they are gone.
func (c *Cluster) kill(ctx context.Context, part string) error {
	return await(ctx, func() error {
		pids := processes(filepath.Join(c.cgroups[0], part))
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
		}
		if len(pids) > 0 {
			return fmt.Errorf("processes %v are still running", pids)
		}
		return nil
	})
}

// initProcess returns the host's PID of the first process in a part's PID namespace.
func (c *Cluster) initProcess(part string) (string, error) {
	found, depth := "", 0
	for _, pid := range ownProcesses(filepath.Join(c.cgroups[0], part)) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // empty if the process has exited
		_, line, _ := strings.Cut(string(status), "\nNSpid:")
		line, _, _ = strings.Cut(line, "\n")
		// A container that is starting is also PID 1, in a deeper namespace.
		if ids := strings.Fields(line); len(ids) > 1 && ids[len(ids)-1] == "1" && (found == "" || len(ids) < depth) {
			found, depth = ids[0], len(ids)
		}
	}
	if found == "" {
		return "", fmt.Errorf("%s is not running", part)
	}
	return found, nil
}
