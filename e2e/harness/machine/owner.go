package machine

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// runVariable passes runPrefix on to tests that run in a subprocess.
const runVariable = "REDFLEET_LAB_RUN"

// runPrefix returns the start of this run's lab IDs, which tells its resources from those of other runs.
func runPrefix() string {
	return cmp.Or(os.Getenv(runVariable), fmt.Sprintf("rf%04x", os.Getpid()%0x10000))
}

// baseMark returns the markVariable value for image builds.
func baseMark() string { return runPrefix() + "-base" }

var labInPath = regexp.MustCompile(`/rf[0-9a-f]{8}\b`)

// ofOwnLab reports whether path contains the ID of one of this run's labs.
func ofOwnLab(path string) bool {
	return strings.HasPrefix(labInPath.FindString(path), "/"+runPrefix())
}

// ofOtherLab reports whether path contains the ID of another run's lab, or of a Kubernetes cluster of package kube.
func ofOtherLab(path string) bool {
	return labInPath.MatchString(path) && !ofOwnLab(path) || strings.Contains(path, "/redfleet-kube-")
}

// isOwn reports whether pid is this process, or belongs to one of this run's labs. A daemon can clear its environment,
// but stays in its cgroup.
func isOwn(pid int) bool {
	groups, _ := os.ReadFile(proc(pid, "cgroup"))
	return pid == os.Getpid() || strings.HasPrefix(mark(pid), runPrefix()) || ofOwnLab(string(groups))
}
