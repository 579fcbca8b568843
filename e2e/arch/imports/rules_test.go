package imports

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// rule is a module check that returns violations with their positions.
type rule struct {
	name  string
	check func(module) []string
}

func rules() []rule {
	return []rule{
		{"imports run downward only", downward},
		{"agent and coordinator meet only in records", meetInRecords},
		{"a test's helper is in no shipped package", noTestHelpers},
		{"a library has its own package", oneSpeaker},
		{"internal/fleet rests on the standard library alone", fleetAlone},
		{"what decides does not reach outside", pureReachesNothing},
		{"what decides has no clock", pureHasNoClock},
	}
}

// The layers, from the records up to the binary.
const (
	layerRecords = iota
	layerTools   // packages that wrap one external system or format
	layerDaemons
	layerLab
	layerCommands
)

// layerOf returns a package's layer, or false if the layout lacks it.
func layerOf(dir string) (int, bool) {
	switch {
	case dir == "internal/fleet":
		return layerRecords, true
	// Packages that manage, simulate or display whole fleets.
	case under(dir, "admin"), under(dir, "internal/lab"), under(dir, "internal/view"),
		under(dir, "e2e/loopback/fleettest"), under(dir, "e2e/sim"), under(dir, "e2e/harness"), dir == "e2e/loopback/page/pagetest":
		return layerLab, true
	case under(dir, "internal"), under(dir, "templates"), under(dir, "systemd"):
		return layerTools, true
	case under(dir, "agent"), under(dir, "coordinator"):
		return layerDaemons, true
	case under(dir, "cmd"), under(dir, "e2e"), under(dir, "packaging"), under(dir, "vagrant"):
		return layerCommands, true
	}
	return 0, false
}

func under(dir, top string) bool { return dir == top || strings.HasPrefix(dir, top+"/") }

// downward reports imports of a higher layer or of a command.
func downward(m module) (broken []string) {
	for _, p := range m.sorted() {
		layer, known := layerOf(p.dir)
		if !known {
			broken = append(broken, p.dir+": this folder is not in the layout; give it a layer in rules_test.go")
			continue
		}
		for _, target := range slices.Sorted(maps.Keys(p.own)) {
			to, _ := layerOf(target)
			if to > layer || to == layerCommands && !sameCommand(p.dir, target) {
				broken = append(broken, fmt.Sprintf("%s: %s imports %s, which lies above it", p.own[target], p.dir, target))
			}
		}
	}
	return broken
}

// sameCommand reports whether target is a subpackage of the command in dir.
func sameCommand(dir, target string) bool {
	return under(target, dir)
}

func meetInRecords(m module) (broken []string) {
	for _, pair := range [][2]string{{"agent", "coordinator"}, {"coordinator", "agent"}} {
		for _, p := range m.sorted() {
			if !under(p.dir, pair[0]) {
				continue
			}
			for _, target := range slices.Sorted(maps.Keys(p.own)) {
				if under(target, pair[1]) {
					broken = append(broken, fmt.Sprintf("%s: %s imports %s", p.own[target], p.dir, target))
				}
			}
		}
	}
	return broken
}

// noTestHelpers reports shipped packages that import testing or a package whose name ends in
// "test".
func noTestHelpers(m module) (broken []string) {
	for _, p := range m.sorted() {
		if strings.HasSuffix(p.dir, "test") {
			continue
		}
		for target, at := range p.own {
			if strings.HasSuffix(target, "test") {
				broken = append(broken, fmt.Sprintf("%s: %s imports %s", at, p.dir, target))
			}
		}
		if at, ok := p.others["testing"]; ok {
			broken = append(broken, fmt.Sprintf("%s: %s imports testing", at, p.dir))
		}
	}
	return broken
}

// speakers maps a library's import path prefix to the only packages that may import it.
func speakers() map[string][]string {
	return map[string][]string{
		// devconsul encodes responses with the client's types.
		"github.com/hashicorp/consul/api": {"internal/consul", "internal/devconsul"},
		// engine and scratch query their own servers over a private Unix socket; keycopy moves data
		// in bulk; machinetest, bench and history/record act as applications.
		"github.com/redis/go-redis": {"internal/redis", "internal/engine", "internal/keycopy", "internal/keycopy/keytest", "internal/scratch", "internal/redistest", "e2e/harness/machinetest", "e2e/bench", "internal/history/record"},
		// lab writes the files that specfile reads.
		"github.com/BurntSushi/toml":   {"internal/specfile", "internal/lab"},
		"github.com/spf13/cobra":       {"cmd/redfleet"},
		"github.com/coreos/go-systemd": {"systemd"},
		"github.com/godbus/dbus":       {"systemd"},
		"github.com/prometheus":        {"internal/metrics"},
		"filippo.io/age":               {"internal/secret"},
		"github.com/minio":             {"internal/store", "internal/store/storetest"},
		"github.com/pkg/sftp":          {"internal/store"},
		"github.com/chromedp":          {"e2e/loopback/page/pagetest"},
	}
}

func oneSpeaker(m module) (broken []string) {
	for library, allowed := range speakers() {
		for _, p := range m.sorted() {
			if slices.Contains(allowed, p.dir) {
				continue
			}
			for target, at := range p.others {
				if under(target, library) {
					broken = append(broken, fmt.Sprintf("%s: %s imports %s; only %s may",
						at, p.dir, target, strings.Join(allowed, " and ")))
				}
			}
		}
	}
	return broken
}

func fleetAlone(m module) (broken []string) {
	p := m["internal/fleet"]
	if p == nil {
		return []string{"internal/fleet: there is no such package"}
	}
	for target, at := range p.own {
		broken = append(broken, fmt.Sprintf("%s: internal/fleet imports %s", at, target))
	}
	for target, at := range p.others {
		if first, _, _ := strings.Cut(target, "/"); strings.Contains(first, ".") {
			broken = append(broken, fmt.Sprintf("%s: internal/fleet imports %s", at, target))
		}
	}
	return broken
}

// pure returns the decision-making packages, which depend only on their arguments, including the
// time.
func pure() []string {
	return []string{
		"agent/converge", "agent/evidence", "agent/witness",
		"coordinator/adopt", "coordinator/assess", "coordinator/elect", "coordinator/plan", "coordinator/operation/kinds", "coordinator/rebuild", "coordinator/slotmove", "coordinator/trouble",
		"internal/drill", "internal/fence", "internal/health", "internal/proxy/lead", "internal/replay", "internal/resp", "internal/switchover", "internal/topology",
	}
}

// outside returns the imports that access the host or network.
func outside() []string {
	return []string{"os", "os/exec", "os/signal", "io/ioutil", "net", "net/http", "syscall", "path/filepath",
		"math/rand", "math/rand/v2", "crypto/rand", "log", "golang.org/x/sys", "github.com/hashicorp/consul",
		"github.com/redis/go-redis", "github.com/google/renameio", "github.com/sirupsen/logrus"}
}

// pureReachesNothing reports direct and transitive I/O imports in pure packages. It skips
// internal/fleet, which imports net for addresses and is checked by fleetAlone.
func pureReachesNothing(m module) (broken []string) {
	for _, start := range pure() {
		if m[start] == nil {
			broken = append(broken, start+": there is no such package")
			continue
		}
		seen := map[string]bool{"internal/fleet": true}
		broken = append(broken, m.reaches(start, start, seen)...)
	}
	return broken
}

func (m module) reaches(dir, way string, seen map[string]bool) (broken []string) {
	p := m[dir]
	if seen[dir] || p == nil {
		return nil
	}
	seen[dir] = true
	for target, at := range p.others {
		for _, bad := range outside() {
			if target == bad || strings.Contains(bad, ".") && under(target, bad) {
				broken = append(broken, fmt.Sprintf("%s: %s imports %s", at, way, target))
			}
		}
	}
	for _, target := range slices.Sorted(maps.Keys(p.own)) {
		broken = append(broken, m.reaches(target, way+" → "+target, seen)...)
	}
	return broken
}

func pureHasNoClock(m module) (broken []string) {
	for _, dir := range append(pure(), "internal/fleet") {
		if p := m[dir]; p != nil {
			broken = append(broken, p.clock...)
		}
	}
	return broken
}

func (m module) sorted() []*pkg {
	list := make([]*pkg, 0, len(m))
	for _, dir := range slices.Sorted(maps.Keys(m)) {
		list = append(list, m[dir])
	}
	return list
}

// report runs a rule and fails the test for each violation.
func report(t *testing.T, m module, r rule) {
	t.Helper()
	broken := r.check(m)
	slices.Sort(broken)
	for _, b := range broken {
		t.Error(b)
	}
}
