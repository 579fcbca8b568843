package imports

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// validModule returns a small module that breaks no rule.
func validModule() fstest.MapFS {
	own := func(dir string) string { return `"` + modulePath + "/" + dir + `"` }
	return fstest.MapFS{
		"go.mod":                                   {Data: []byte("module " + modulePath)},
		"cmd/redfleet/main.go":                     file("main", own("agent"), own("coordinator"), own("admin/lab")),
		"admin/lab/lab.go":                         file("lab", own("internal/sys/process"), `"os"`),
		"agent/agent.go":                           file("agent", own("agent/converge"), own("internal/dcs/consul"), `"os"`),
		"agent/converge/plan.go":                   file("converge", own("internal/ha/topology")),
		"internal/ha/topology/topology.go":         file("topology", own("internal/ha/fence"), own("internal/ha/health")),
		"agent/evidence/evidence.go":               file("evidence", own("internal/ha/fence")),
		"admin/maintain/run.go":                    file("maintain", own("internal/fleet")),
		"coordinator/loop.go":                      file("coordinator", own("coordinator/plan")),
		"coordinator/plan/plan.go":                 file("plan", own("coordinator/assess")),
		"coordinator/operation/kinds/kinds.go":     file("kinds", own("coordinator/plan")),
		"coordinator/assess/assess.go":             file("assess", own("coordinator/elect")),
		"coordinator/operation/replace/spare/a.go": file("spare"),
		"coordinator/elect/elect.go":               file("elect", own("internal/fleet"), `"slices"`),
		"coordinator/rebuild/rebuild.go":           file("rebuild", own("coordinator/plan")),
		"coordinator/slotmove/slotmove.go":         file("slotmove"),
		"internal/drill/drill.go":                  file("drill"),
		"internal/ha/fence/fence.go":               file("fence", own("internal/fleet")),
		"internal/ha/health/health.go":             file("health", own("internal/fleet")),
		"internal/ha/insync/insync.go":             file("insync", own("internal/fleet")),
		"internal/ha/newest/newest.go":             file("newest", own("internal/fleet")),
		"proxy/routing/lead.go":                    file("lead"),
		"internal/ha/roles/roles.go":               file("roles"),
		"internal/redis/server.go":                 file("redis", `func (s *Server) Reset(ctx C) { s.do(ctx, "CLUSTER", "RESET") }`),
		"agent/repair.go":                          file("agent", own("internal/ha/roles"), "func Repair() { o.Guard(m, reset) }", "func reset(ctx C) { s.Reset(ctx) }"),
		"internal/ha/replay/replay.go":             file("replay"),
		"internal/format/resp/reply.go":            file("resp"),
		"internal/ha/switchover/next.go":           file("switchover"),
		"internal/dcs/consul/client.go":            file("consul", own("internal/fleet"), `"github.com/hashicorp/consul/api"`),
		"internal/sys/process/start.go":            file("process", own("internal/fleet"), `"os/exec"`),
		"internal/fleet/names.go":                  file("fleet", `"net"`, `"strconv"`),
		"internal/fleet/names_test.go":             file("fleet", own("agent"), `"testing"`),
		"internal/dcs/consul/consultest/suite.go":  file("consultest", own("internal/dcs/consul"), `"testing"`),
		"internal/fleet/testdata/no.go":            {Data: []byte("not Go")},
		".ci/tools/main.go":                        {Data: []byte("not Go")},
		"kubernetes/go.mod":                        {Data: []byte("module " + modulePath + "/kubernetes")},
		"kubernetes/cmd/redfleet-operator/main.go": file("main", own("admin"), `"k8s.io/api/core/v1"`, `"sigs.k8s.io/controller-runtime"`),
		"kubernetes/cmd/kubectl-redfleet/main.go":  file("main", `"os/exec"`),
		"other/go.mod":                             {Data: []byte("module other")},
		"other/no.go":                              {Data: []byte("not Go")},
		"coordinator/adopt/adopt.go":               file("adopt", own("internal/fleet")),
	}
}

// file returns a Go file in which quoted lines are imports and the rest is code.
func file(name string, lines ...string) *fstest.MapFile {
	var head, body strings.Builder
	for _, line := range lines {
		if strings.HasPrefix(line, `"`) {
			head.WriteString("import " + line + "\n")
		} else {
			body.WriteString(line + "\n")
		}
	}
	return &fstest.MapFile{Data: []byte("package " + name + "\n" + head.String() + body.String())}
}

// TestPlantedViolationsAreFound checks that each violation is found by its rule and no other.
func TestPlantedViolationsAreFound(t *testing.T) {
	own := func(dir string) string { return `"` + modulePath + "/" + dir + `"` }
	cases := []struct {
		name  string
		path  string
		file  *fstest.MapFile
		rule  string
		shows string
	}{
		{"a tool imports a daemon", "internal/redis/bad.go", file("redis", own("agent")),
			"imports run downward only", "internal/redis/bad.go:2:8: internal/redis imports agent"},
		{"a daemon imports the lab", "agent/bad.go", file("agent", own("admin/lab")),
			"imports run downward only", "agent imports admin/lab"},
		{"admin imports the command line", "admin/bad.go", file("admin", own("cmd/redfleet")),
			"imports run downward only", "admin imports cmd/redfleet"},
		{"an area of internal imports a higher one", "internal/sys/bad.go", file("sys", own("internal/dcs/consul")),
			"imports run downward only", "internal/sys imports internal/dcs/consul"},
		{"a folder outside of the layout", "utils/bad.go", file("utils"),
			"imports run downward only", "utils: this directory is not in the layout"},
		{"agent imports coordinator", "agent/bad.go", file("agent", own("coordinator/assess")),
			"imports run downward only", "agent imports coordinator/assess"},
		{"coordinator imports agent", "coordinator/plan/bad.go", file("plan", own("agent/evidence")),
			"imports run downward only", "coordinator/plan imports agent/evidence"},
		{"a test's helper is shipped", "admin/lab/bad.go", file("lab", own("internal/dcs/consul/consultest")),
			"a test's helper is in no shipped package", "admin/lab imports internal/dcs/consul/consultest"},
		{"testing is shipped", "agent/bad.go", file("agent", `"testing"`),
			"a test's helper is in no shipped package", "agent imports testing"},
		{"a second speaker of Consul", "coordinator/bad.go", file("coordinator", `"github.com/hashicorp/consul/api"`),
			"a library has its own package", "coordinator imports github.com/hashicorp/consul/api"},
		{"a second speaker of Redis", "agent/bad.go", file("agent", `"github.com/redis/go-redis/v9"`),
			"a library has its own package", "agent imports github.com/redis/go-redis/v9; only internal/redis"},
		{"the operator imports the command line", "kubernetes/bad.go", file("kubernetes", own("cmd/redfleet")),
			"imports run downward only", "kubernetes imports cmd/redfleet"},
		{"the main module imports Kubernetes", "agent/bad.go", file("agent", `"k8s.io/client-go/rest"`),
			"a library has its own package", "agent imports k8s.io/client-go/rest"},
		{"the main module imports controller-runtime", "e2e/bad.go", file("e2e", `"sigs.k8s.io/controller-runtime"`),
			"a library has its own package", "e2e imports sigs.k8s.io/controller-runtime"},
		{"the plugin needs a library", "kubernetes/cmd/kubectl-redfleet/bad.go", file("main", `"k8s.io/api/core/v1"`),
			"the kubectl plugin rests on the standard library alone", "kubectl-redfleet imports k8s.io/api/core/v1"},
		{"the records need a library", "internal/fleet/bad.go", file("fleet", `"github.com/google/uuid"`),
			"internal/fleet rests on the standard library alone", "internal/fleet imports github.com/google/uuid"},
		{"the records need another package", "internal/fleet/bad.go", file("fleet", own("internal/dcs/consul")),
			"internal/fleet rests on the standard library alone", "internal/fleet imports internal/dcs/consul"},
		{"a decision reads files", "coordinator/elect/bad.go", file("elect", `"os"`),
			"what decides does not reach outside", "coordinator/elect imports os"},
		{"a decision reaches out by another package", "internal/ha/fence/bad.go", file("fence", own("internal/sys/process")),
			"what decides does not reach outside", "agent/converge → internal/ha/topology → internal/ha/fence → internal/sys/process imports os/exec"},
		{"a decision looks at the clock", "coordinator/plan/bad.go", file("plan", `"time"`, "var at = time.Now()"),
			"what decides has no clock", "coordinator/plan/bad.go:3:10: time.Now"},
		{"a mechanism calls a client directly", "agent/bad.go", file("agent", "func Bad() { effects.Do(ctx, l, s.Reset) }"),
			"roles change only under a guard", "agent/bad.go:2:33: Reset: Bad changes a role"},
		{"a mechanism bypasses the guard of a helper", "agent/bad.go", file("agent", "func Bad() { reset(ctx) }"),
			"roles change only under a guard", "Reset ← agent/bad.go:2:14: Bad changes a role"},
		{"a mechanism is called back", "agent/bad.go", file("agent", "func Bad() { run(T{F: bad}) }", "func bad(c, d C) { reset(c) }"),
			"roles change only under a guard", "Bad changes a role"},
		{"a mechanism sends its own command", "admin/bad.go", file("admin", `func Bad() { send("REPLICAOF", "NO", "ONE") }`),
			"roles change only under a guard", "admin/bad.go:2:14: Bad changes a role"},
		{"a second writer of a role", "agent/bad.go", file("agent", `func bad() { f.Set("replicaof", host, port) }`),
			"roles change only under a guard", "only apply.Applier.Prepare may write a role"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			tree := validModule()
			tree[c.path] = c.file
			m, err := readModule(tree)
			errtest.Must(t, err)
			found := strings.Join(named(t, c.rule).check(m), "\n")
			if !strings.Contains(found, c.shows) {
				t.Errorf("rule %q found:\n%s\nwant a line with %q", c.rule, found, c.shows)
			}
		})
	}
}

// TestValidModuleBreaksNoRule checks that the baseline is clean and that tests, testdata and nested
// modules other than kubernetes/ are ignored.
func TestValidModuleBreaksNoRule(t *testing.T) {
	m, err := readModule(validModule())
	errtest.Must(t, err)
	for _, r := range rules() {
		t.Run(r.name, func(t *testing.T) { report(t, m, r) })
	}
}

func named(t *testing.T, name string) rule {
	t.Helper()
	for _, r := range rules() {
		if r.name == name {
			return r
		}
	}
	t.Fatalf("no rule %q", name)
	return rule{}
}
