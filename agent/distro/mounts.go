package distro

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// otherFilesystem returns why from cannot be renamed into to, or "". Unlike a rename, a copy could
// stop halfway (promise data-wins).
func otherFilesystem(from, to string) string {
	var a, b syscall.Stat_t
	if err := errors.Join(syscall.Stat(from, &a), syscall.Stat(to, &b)); err != nil {
		return fmt.Sprintf("cannot determine whether its data can be moved (%v)", err)
	}
	if a.Dev != b.Dev {
		return fmt.Sprintf("its data in %s is on a different file system than %s, so it cannot be moved by renaming; set data_dir in "+
			"the node's agent.toml to a directory on the same file system", from, to)
	}
	// The move uses the host's mount namespace, not the agent's.
	table, err := os.ReadFile("/proc/1/mountinfo")
	if err != nil {
		return "" // the move itself fails safely
	}
	return otherMount(string(table), from, to)
}

// otherMount returns a refusal if the paths are on different mounts. Rename then fails even within
// one file system.
func otherMount(table, from, to string) string {
	a, b := mountOf(table, from), mountOf(table, to)
	if a == b {
		return ""
	}
	return fmt.Sprintf("its data in %s is under the mount %s, but %s is under %s, so it cannot be moved by renaming; set data_dir in "+
		"the node's agent.toml to a directory under the same mount", from, a, to, b)
}

// mountOf returns the mount point of path in a proc_pid_mountinfo(5) table.
func mountOf(table, path string) (found string) {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(table) {
		fields := strings.Split(line, " ")
		if len(fields) < 5 {
			continue
		}
		if at := unescape.Replace(fields[4]); len(at) > len(found) && strings.HasPrefix(path+"/", strings.TrimSuffix(at, "/")+"/") {
			found = at
		}
	}
	return found
}
