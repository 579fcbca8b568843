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
		{"a test's helper is in no shipped package", noTestHelpers},
		{"a library has its own package", librariesHaveOwners},
		{"the kubectl plugin rests on the standard library alone",
			standardOnly("kubernetes/cmd/kubectl-redfleet", "internal/security/redact", "internal/fleet",
				"internal/escape", "internal/escape/terminal", "internal/text")},
		{"internal/fleet rests on the standard library alone", standardOnly("internal/fleet", "internal/text")},
		{"what decides does not reach outside", pureReachesNothing},
		{"what decides has no clock", pureHasNoClock},
		{"roles change only under a guard", rolesChangeUnderAGuard},
	}
}

// layers lists the areas from the lowest to the highest. A package may import its own area and lower layers, but no
// other area of its layer.
func layers() [][]string {
	return [][]string{
		{"internal/text"},
		{"internal/fleet", "internal/escape", "internal/version", "docs"},
		{"internal/sys"},
		{"internal/format", "internal/security"},
		{"internal/ha"},
		{"internal/redis", "internal/drill"},
		{"internal/dcs", "internal/data"},
		{"internal/config"},
		{"systemd", "templates", "packaging/prometheus"},
		{"agent", "coordinator", "proxy"},
		{"admin"},
		{"cmd", "kubernetes"},
		{"e2e"},
		{"packaging", "vagrant"},
	}
}

// areaOf returns a package's area and the number of its layer. The area is empty if the layout lacks it.
func areaOf(dir string) (area string, layer int) {
	for layer, areas := range layers() {
		for _, area := range areas {
			if under(dir, area) {
				return area, layer
			}
		}
	}
	return "", 0
}

func under(dir, top string) bool { return dir == top || strings.HasPrefix(dir, top+"/") }

// downward reports imports of another area that is not in a lower layer.
func downward(m module) (broken []string) {
	for _, p := range m.sorted() {
		area, layer := areaOf(p.dir)
		if area == "" {
			broken = append(broken, p.dir+": this directory is not in the layout; give it a layer in rules_test.go")
			continue
		}
		for _, target := range slices.Sorted(maps.Keys(p.own)) {
			if other, to := areaOf(target); other != area && to >= layer {
				broken = append(broken, fmt.Sprintf("%s: %s imports %s, which is not in a lower layer", p.own[target], p.dir, target))
			}
		}
	}
	return broken
}

func isShipped(dir string) bool {
	return !strings.HasSuffix(dir, "test") && !strings.HasPrefix(dir, "e2e/")
}

// noTestHelpers reports shipped packages that import testing or a package whose name ends in
// "test".
func noTestHelpers(m module) (broken []string) {
	for _, p := range m.sorted() {
		if !isShipped(p.dir) {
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

// libraryOwners maps a library's import path prefix to the only packages that may import it.
func libraryOwners() map[string][]string {
	return map[string][]string{
		// devconsul encodes responses with the client's types.
		"github.com/hashicorp/consul/api": {"internal/dcs/consul", "internal/dcs/devconsul"},
		// engine and tempserver query their own servers over a private Unix socket; keycopy moves data
		// in bulk; machinetest, bench, demo and drill/recorder act as applications.
		"github.com/redis/go-redis": {"internal/redis", "internal/redis/engine", "internal/data/keycopy", "internal/data/keycopy/keytest", "internal/data/tempserver", "internal/redis/redistest", "e2e/harness/machinetest", "e2e/harness/writetest", "e2e/bench", "e2e/demo", "internal/drill/recorder"},
		// lab writes the files that specfile reads.
		"github.com/BurntSushi/toml":          {"internal/config/specfile", "admin/lab"},
		"github.com/spf13/cobra":              {"cmd/redfleet/..."},
		"github.com/coreos/go-systemd":        {"systemd"},
		"github.com/godbus/dbus":              {"systemd"},
		"github.com/prometheus/client_golang": {"internal/sys/metrics"},
		"github.com/prometheus/procfs": {"internal/sys/netport", "internal/sys/process", "systemd",
			"agent/distro", "agent/observe", "agent/preflight"},
		humanize:                     {"internal/text"},
		"golang.org/x/text/encoding": {"internal/sys/textfile"},
		"go.yaml.in/yaml":            {"packaging/prometheus"},
		"filippo.io/age":             {"internal/security/secret"},
		"github.com/minio":           {"internal/data/storage", "internal/data/storage/storetest"},
		"github.com/pkg/sftp":        {"internal/data/storage"},
		"github.com/chromedp":        {"e2e/loopback/page/pagetest"},
		"k8s.io":                     {"kubernetes/..."},
		"sigs.k8s.io":                {"kubernetes/..."},
	}
}

func librariesHaveOwners(m module) (broken []string) {
	for library, allowed := range libraryOwners() {
		for _, p := range m.sorted() {
			if slices.ContainsFunc(allowed, func(dir string) bool {
				tree, wide := strings.CutSuffix(dir, "/...")
				return p.dir == tree || wide && under(p.dir, tree)
			}) {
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

// humanize is the library behind internal/text. It imports only the standard library, and counts as part of it.
const humanize = "github.com/dustin/go-humanize"

// standardOnly returns a check that a package imports only the standard library, and those of the packages in
// also that do the same.
func standardOnly(dir string, also ...string) func(module) []string {
	return func(m module) (broken []string) {
		p := m[dir]
		if p == nil {
			return []string{dir + ": there is no such package"}
		}
		for target, at := range p.own {
			if slices.Contains(also, target) {
				broken = append(broken, standardOnly(target, also...)(m)...)
				continue
			}
			broken = append(broken, fmt.Sprintf("%s: %s imports %s", at, dir, target))
		}
		for target, at := range p.others {
			if first, _, _ := strings.Cut(target, "/"); strings.Contains(first, ".") && !under(target, humanize) {
				broken = append(broken, fmt.Sprintf("%s: %s imports %s", at, dir, target))
			}
		}
		return broken
	}
}

// pure returns the decision-making packages, which depend only on their arguments, including the
// time.
func pure() []string {
	return []string{
		"admin/maintain", "agent/converge", "agent/evidence",
		"coordinator/adopt", "coordinator/assess", "coordinator/elect", "coordinator/plan", "coordinator/operation/kinds", "coordinator/rebuild", "coordinator/slotmove",
		"coordinator/operation/replace/spare",
		"internal/drill", "internal/ha/fence", "internal/ha/health", "internal/ha/newest", "internal/ha/insync",
		"proxy/routing", "internal/ha/replay", "internal/format/resp", "internal/ha/switchover", "internal/ha/topology",
		"internal/ha/roles",
	}
}

// outside returns the imports that access the host or network.
func outside() []string {
	return []string{"os", "os/exec", "os/signal", "io/ioutil", "net", "net/http", "syscall", "path/filepath",
		"math/rand", "math/rand/v2", "crypto/rand", "log", "golang.org/x/sys", "github.com/hashicorp/consul",
		"github.com/redis/go-redis", "github.com/google/renameio", "github.com/sirupsen/logrus"}
}

// pureReachesNothing reports direct and transitive I/O imports in pure packages. It skips
// internal/fleet, which imports net for addresses and is checked by standardOnly.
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
