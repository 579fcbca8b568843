// Package kernel embeds the recommended kernel settings (hazard E3) as files for systemd-sysctl and
// systemd-tmpfiles. The packages ship these files, and `redfleet preflight --fix` applies missing
// settings from them.
package kernel

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

//go:embed 60-redfleet.conf
var sysctlText string

//go:embed redfleet-kernel.conf
var tmpfilesText string

// Installed paths of the two files.
const (
	SysctlPath   = "/usr/lib/sysctl.d/60-redfleet.conf"
	TmpfilesPath = "/usr/lib/tmpfiles.d/redfleet-kernel.conf"
)

// HugepagesPath controls transparent huge pages.
const HugepagesPath = "/sys/kernel/mm/transparent_hugepage/enabled"

// The names of the sysctls in the file.
const (
	Overcommit = "vm.overcommit_memory"
	Somaxconn  = "net.core.somaxconn"
)

// Tmpfiles returns the tmpfiles.d(5) file.
func Tmpfiles() string { return tmpfilesText }

// SysctlPathOf returns the /proc path of a sysctl.
func SysctlPathOf(name string) string {
	return "/proc/sys/" + strings.ReplaceAll(name, ".", "/")
}

// Value returns the recommended value of a sysctl, or "".
func Value(name string) string {
	_, value, _ := findSetting(name)
	return value
}

// Lines returns a sysctl's line and comment, and whether the file sets it.
func Lines(name string) (string, bool) {
	lines, _, found := findSetting(name)
	return lines, found
}

func findSetting(name string) (lines, value string, found bool) {
	for paragraph := range strings.SplitSeq(strings.TrimSpace(sysctlText), "\n\n") {
		last := paragraph[strings.LastIndexByte(paragraph, '\n')+1:]
		key, set, ok := strings.Cut(last, "=")
		if ok && strings.TrimSpace(key) == name {
			return paragraph + "\n", strings.TrimSpace(set), true
		}
	}
	return "", "", false
}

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
	for _, at := range Cgroups(root, pid) {
		if limit, limited := numberAfter(read(at+"/memory.max"), ""); limited {
			used, _ := numberAfter(read(at+"/memory.current"), "")
			stat := read(at + "/memory.stat")
			active, _ := numberAfter(stat, "active_file ")
			inactive, _ := numberAfter(stat, "inactive_file ")
			free = min(free, limit-used+active+inactive) // the page cache is reclaimable
		}
	}
	return free, nil
}

// Cgroups returns the directories in root of a process's cgroup (v2) and its ancestors, whose limits all apply.
func Cgroups(root fs.FS, pid int) (dirs []string) {
	text, _ := fs.ReadFile(root, fmt.Sprintf("proc/%d/cgroup", pid)) // without it, only the top is known
	_, group, _ := strings.Cut("\n"+string(text), "\n0::")
	for dir := path.Join("/", strings.TrimSpace(group)); ; dir = path.Dir(dir) {
		if dirs = append(dirs, path.Join("sys/fs/cgroup", dir)); dir == "/" {
			return dirs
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
