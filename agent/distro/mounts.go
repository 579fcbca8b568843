package distro

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// otherFilesystem returns why from cannot be renamed into to, or "". Unlike a rename, a copy could
// stop halfway (promise data-wins).
func otherFilesystem(from, to string) string {
	var a, b syscall.Stat_t
	if err := errors.Join(syscall.Stat(from, &a), syscall.Stat(to, &b)); err != nil {
		return fmt.Sprintf("cannot determine whether its data can be moved (%v); the directory must exist outside /tmp and /home", err)
	}
	if a.Dev != b.Dev {
		return fmt.Sprintf("its data in %s is on a different file system than %s, so it cannot be moved by renaming; %s",
			from, to, changeDataDir(to))
	}
	// The move uses the host's mount namespace, not the agent's.
	table, err := procfs.GetProcMounts(1)
	if err != nil {
		return "" // the move itself fails safely
	}
	return otherMount(table, from, to)
}

// otherMount returns a refusal if the paths are on different mounts. Rename then fails even within
// one file system.
func otherMount(table []*procfs.MountInfo, from, to string) string {
	a, b := mountOf(table, from), mountOf(table, to)
	if a == b {
		return ""
	}
	return fmt.Sprintf("its data in %s is under the mount %s, but %s is under %s, so it cannot be moved by renaming; %s",
		from, a, to, b, changeDataDir(to))
}

// changeDataDir explains how to move data_dir. It holds the agent's identity, and its unit can write nowhere else.
func changeDataDir(current string) string {
	return "if the node runs no redfleet instances yet, stop redfleet-agent, move " + current + " to the same mount as the data, " +
		"set data_dir in agent.toml, add ReadWritePaths= for it with systemctl edit redfleet-agent, and start the agent. " +
		"This does not affect clients"
}

// mountOf returns the mount point of path.
func mountOf(table []*procfs.MountInfo, path string) (found string) {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for _, mount := range table {
		at := unescape.Replace(mount.MountPoint) // procfs leaves it as in proc_pid_mountinfo(5)
		if len(at) > len(found) && strings.HasPrefix(path+"/", strings.TrimSuffix(at, "/")+"/") {
			found = at
		}
	}
	return found
}
