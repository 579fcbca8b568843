package preflight

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// Files written by a fix. They are named so as not to mask the packaged files, and to apply after
// those but before an operator's.
const (
	fixSysctl   = "/etc/sysctl.d/61-redfleet-preflight.conf"
	fixTmpfiles = "/etc/tmpfiles.d/redfleet-preflight.conf"
)

const fixHead = "# Written by redfleet preflight --fix; remove this file to revert.\n\n"

// Fix corrects the kernel settings of failed checks. Commands apply the settings now and Files
// persist them across reboots. Running servers must be restarted manually to pick them up.
type Fix struct {
	Files    []File
	Commands [][]string
	// settings[i] is what Commands[i] sets, for verification.
	settings []setting
}

// File is the complete content of a file that a fix writes.
type File struct{ Path, Content string }

// setting is one kernel setting below /proc or /sys.
type setting struct{ name, path, want string }

// Empty reports whether the fix changes nothing.
func (f Fix) Empty() bool { return len(f.Commands) == 0 }

// FixOf returns the fix for d. It writes no file for settings that the packaged files already
// persist.
func FixOf(in *Input, d Document) Fix {
	var f Fix
	var lines []string
	for _, s := range []struct{ check, name, value string }{
		{"overcommit", kernel.Overcommit, kernel.Value(kernel.Overcommit)},
		{"somaxconn", kernel.Somaxconn, in.backlog()},
	} {
		if !found(d, s.check) {
			if value, kept := in.earlierFixValue(s.name); kept {
				lines = append(lines, sysctlLines(s.name, value))
			}
			continue
		}
		f.Commands = append(f.Commands, []string{"sysctl", "-w", s.name + "=" + s.value})
		f.settings = append(f.settings, setting{s.name, kernel.SysctlPathOf(s.name), s.value})
		if len(in.glob(kernel.SysctlPath)) == 0 || s.value != kernel.Value(s.name) {
			lines = append(lines, sysctlLines(s.name, s.value))
		}
	}
	if len(lines) > 0 && len(f.Commands) > 0 {
		f.Files = append(f.Files, File{fixSysctl, fixHead + strings.Join(lines, "\n")})
	}
	if found(d, "hugepages") {
		file := kernel.TmpfilesPath
		if len(in.glob(file)) == 0 {
			file = fixTmpfiles
			f.Files = append(f.Files, File{file, fixHead + kernel.Tmpfiles()})
		}
		f.Commands = append(f.Commands, []string{"systemd-tmpfiles", "--create", file})
		f.settings = append(f.settings, setting{"transparent_hugepage", kernel.HugepagesPath, "madvise"})
	}
	return f
}

// earlierFixValue returns the value that an earlier fix wrote for a sysctl, so that it can be preserved.
func (in *Input) earlierFixValue(name string) (value string, kept bool) {
	text, err := in.read(fixSysctl)
	if err != nil {
		return "", false
	}
	for line := range strings.Lines(text) {
		if key, set, ok := strings.Cut(line, "="); ok && strings.TrimSpace(key) == name {
			value, kept = strings.TrimSpace(set), true
		}
	}
	return value, kept
}

func found(d Document, name string) bool {
	return slices.ContainsFunc(d.Checks, func(r Result) bool {
		return r.Name == name && (r.Status == Warning || r.Status == Error)
	})
}

// backlog returns the value for somaxconn: redfleet's default, or the largest tcp-backlog if
// higher.
func (in *Input) backlog() string {
	n, _ := strconv.Atoi(kernel.Value(kernel.Somaxconn)) // always a valid number
	for _, i := range in.Plan.servers() {
		n = max(n, number(i.Config, "tcp-backlog"))
	}
	return strconv.Itoa(n)
}

func sysctlLines(name, value string) string {
	if lines, ok := kernel.Lines(name); ok && value == kernel.Value(name) {
		return lines
	}
	return fmt.Sprintf("# The spec requires more than redfleet's default.\n%s = %s\n", name, value)
}

// overridden returns the file that sets a sysctl to a value other than want at the next boot, or
// "". Per sysctl.d(5), files apply in name order across directories, and /etc wins for equal names.
func (in *Input) overridden(name, want string) string {
	files := map[string]string{}
	for _, dir := range []string{"/usr/lib/sysctl.d", "/usr/local/lib/sysctl.d", "/run/sysctl.d", "/etc/sysctl.d"} {
		for _, file := range in.glob(dir + "/*.conf") {
			files[path.Base(file)] = file
		}
	}
	last, value := "", want
	for _, base := range slices.Sorted(maps.Keys(files)) {
		text, err := in.read(files[base])
		if err != nil {
			continue // dangling symlink
		}
		for line := range strings.Lines(text) {
			key, set, ok := strings.Cut(line, "=")
			key = strings.ReplaceAll(strings.TrimLeft(strings.TrimSpace(key), "-"), "/", ".")
			if ok && key == name {
				last, value = files[base], strings.TrimSpace(set)
			}
		}
	}
	if value == want {
		return ""
	}
	return last
}
