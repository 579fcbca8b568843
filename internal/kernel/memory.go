package kernel

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// FreeMemory is what a process can still get without swap: MemAvailable of proc(5), or less where its
// control group (version 2) has a limit, or one above that.
func FreeMemory(root fs.FS, pid int) (int64, error) {
	text, err := fs.ReadFile(root, "proc/meminfo")
	if err != nil {
		return 0, err
	}
	kib, found := number(string(text), "MemAvailable:")
	if !found {
		return 0, errors.New("/proc/meminfo says no MemAvailable")
	}
	free := kib << 10
	read := func(name string) string {
		text, _ := fs.ReadFile(root, name) // where it is not there, neither is a limit
		return string(text)
	}
	_, group, _ := strings.Cut("\n"+read(fmt.Sprintf("proc/%d/cgroup", pid)), "\n0::")
	for dir := path.Join("/", strings.TrimSpace(group)); ; dir = path.Dir(dir) {
		at := path.Join("sys/fs/cgroup", dir)
		if limit, limited := number(read(at+"/memory.max"), ""); limited {
			used, _ := number(read(at+"/memory.current"), "")
			stat := read(at + "/memory.stat")
			active, _ := number(stat, "active_file ")
			inactive, _ := number(stat, "inactive_file ")
			free = min(free, limit-used+active+inactive) // the kernel gives cached files up
		}
		if dir == "/" {
			return free, nil
		}
	}
}

// number is the first word after key, in the first line that begins with it.
func number(text, key string) (int64, bool) {
	for line := range strings.Lines(text) {
		if rest, found := strings.CutPrefix(line, key); found {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, err := strconv.ParseInt(word, 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}
