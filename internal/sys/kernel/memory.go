package kernel

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// FreeMemory returns the bytes that a process can allocate without swapping: MemAvailable from
// proc(5), capped by the limits of its cgroup (v2) and the cgroup's ancestors.
func FreeMemory(root fs.FS, pid int) (int64, error) {
	text, err := fs.ReadFile(root, "proc/meminfo")
	if err != nil {
		return 0, err
	}
	kib, found := numberAfter(string(text), "MemAvailable:")
	if !found {
		return 0, errors.New("/proc/meminfo has no MemAvailable field")
	}
	free := kib << 10
	read := func(name string) string {
		text, _ := fs.ReadFile(root, name) // a missing file means no limit
		return string(text)
	}
	_, group, _ := strings.Cut("\n"+read(fmt.Sprintf("proc/%d/cgroup", pid)), "\n0::")
	for dir := path.Join("/", strings.TrimSpace(group)); ; dir = path.Dir(dir) {
		at := path.Join("sys/fs/cgroup", dir)
		if limit, limited := numberAfter(read(at+"/memory.max"), ""); limited {
			used, _ := numberAfter(read(at+"/memory.current"), "")
			stat := read(at + "/memory.stat")
			active, _ := numberAfter(stat, "active_file ")
			inactive, _ := numberAfter(stat, "inactive_file ")
			free = min(free, limit-used+active+inactive) // the page cache is reclaimable
		}
		if dir == "/" {
			return free, nil
		}
	}
}

// numberAfter parses the integer after key on the first line that starts with key.
func numberAfter(text, key string) (int64, bool) {
	for line := range strings.Lines(text) {
		if rest, found := strings.CutPrefix(line, key); found {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, err := strconv.ParseInt(word, 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}
