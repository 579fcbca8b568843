// Package kernel embeds the recommended kernel settings (hazard E3) as files for systemd-sysctl and
// systemd-tmpfiles. The packages ship these files, and `redfleet preflight --fix` applies missing
// settings from them.
package kernel

import (
	_ "embed"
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

// Sysctl returns the sysctl.d(5) file.
func Sysctl() string { return sysctlText }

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
