package spec

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// specWith returns a spec with a group for each entry, which is a name followed by lines. The default nodes are n1 to n3.
func specWith(groups ...string) string {
	text := "[fleet]\nname = 'shop'\n"
	for _, g := range groups {
		name, lines, _ := strings.Cut(g, "\n")
		if !strings.Contains(lines, "nodes") && !strings.Contains(lines, "place") {
			lines += "\nnodes = ['n1', 'n2', 'n3']"
		}
		text += fmt.Sprintf("[[group]]\nname = %q\n%s\n", name, lines)
	}
	return text
}

func portsIn(spec fleet.Spec) string {
	var all []string
	for _, g := range spec.Groups {
		all = append(all, fmt.Sprintf("%s:%d/%d", g.Name, g.Port, g.Sentinel.Port))
	}
	return strings.Join(all, " ")
}

func TestOmittedPorts(t *testing.T) {
	t.Parallel()
	const elsewhere, cluster = "\nnodes = ['n4', 'n5', 'n6']", "\ntopology = 'cluster'"
	for name, c := range map[string]struct {
		// applied lists the specs in the order in which they are applied.
		applied [][]string
		proxies bool
		// want is the stored ports, or a part of the error after "!".
		want string
	}{
		"three groups":     {[][]string{{"a", "b", "c"}}, false, "a:6379/26379 b:6389/26389 c:6399/26399"},
		"on other nodes":   {[][]string{{"a", "b" + elsewhere}}, false, "a:6379/26379 b:6379/26379"},
		"behind one proxy": {[][]string{{"a", "b" + elsewhere}}, true, "a:6379/26379 b:6389/26389"},
		"a written port":   {[][]string{{"a", "b\nport = 6379\nsentinel.port = 26389"}}, false, "a:6399/26399 b:6379/26389"},
		"only the sentinels": {[][]string{{"a", "b\nport = 6380", "c\nport = 6381" + elsewhere}}, true,
			"a:6379/26379 b:6380/26389 c:6381/26379"},
		"a cluster":          {[][]string{{"a\nport = 6380", "b" + cluster}}, false, "a:6380/26379 b:6389/0"},
		"inserted first":     {[][]string{{"a", "b"}, {"c", "b", "a"}}, false, "c:6399/26399 b:6389/26389 a:6379/26379"},
		"the line is erased": {[][]string{{"a\nport = 7000\nsentinel.port = 27000"}, {"a"}}, false, "a:7000/27000"},
		"removed and added":  {[][]string{{"a", "b", "c"}, {"c"}, {"b", "c"}}, false, "b:6389/26389 c:6399/26399"},
		"a removed group's ports are not chosen": {[][]string{{"a", "b"}, {"a"}, {"a", "c"}}, false,
			"a:6379/26379 c:6399/26399"},
		"a removed group's ports are taken": {[][]string{{"a"}, {"b"}, {"a", "b"}}, false, "!or had before it was removed"},
		"a kept port is written elsewhere":  {[][]string{{"a"}, {"a", "b\nport = 6379"}}, false, "!port 6379 is already used"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := admintest.NewSite(t)
			var err error
			for _, groups := range c.applied {
				errtest.Must(t, err)
				_, err = applyText(s, specWith(groups...), c.proxies)
			}
			if part, refused := strings.CutPrefix(c.want, "!"); refused {
				if !strings.Contains(fmt.Sprint(err), part) {
					t.Errorf("got the error %v, want %q", err, part)
				}
			} else if errtest.Must(t, err); portsIn(s.Spec().Spec) != c.want {
				t.Errorf("got %s, want %s", portsIn(s.Spec().Spec), c.want)
			}
		})
	}
}

func TestChosenPortsArePrinted(t *testing.T) {
	t.Parallel()
	ui, request := &admintest.Recorder{}, param.Defaults[PlanRequest]()
	request.File = "fleet.toml"
	errtest.Value(Plan(t.Context(), clientWithFile(admintest.NewSite(t), specWith("a", "b"), false), request, ui))
	if steps := fmt.Sprint(ui.Steps); !strings.Contains(steps, "group b gets port = 6389 and sentinel.port = 26389") ||
		strings.Contains(steps, "group a gets") {
		t.Errorf("got %s", steps)
	}
}

// reporting returns an applier for a fleet without a spec, whose nodes n1 to n3 have these instance directories.
func reporting(t *testing.T, directories ...fleet.InstanceID) *applier {
	t.Helper()
	s := admintest.NewSite(t)
	a := &applier{s: s.Session(), Editor: s.Editor()}
	for _, node := range []string{"n1", "n2", "n3"} {
		report := fleet.Report{Node: node, Engines: []fleet.EngineReport{{Name: fleet.EngineRedis, Version: "7.0.15"}}}
		for _, id := range directories {
			report.Instances = append(report.Instances, fleet.InstanceReport{ID: id})
		}
		a.Records.Reports[node] = fleet.ReportRecord{Alive: true, Report: report}
	}
	return a
}

func placedPorts(t *testing.T, a *applier, groups ...string) string {
	t.Helper()
	text := []byte(specWith(groups...))
	parsed, _, err := specfile.ParseSpec("fleet.toml", text)
	errtest.Must(t, err)
	return portsIn(errtest.Value(a.place(t.Context(), "fleet.toml", text, parsed)).spec)
}

func TestARemovedGroupFindsItsData(t *testing.T) {
	t.Parallel()
	a := reporting(t, "redis-a-7001", "redis-a-7000", "redis-b-6400", "sentinel-b-26400")
	if got, want := placedPorts(t, a, "a\ntopology = 'cluster'", "b"), "a:7000/0 b:6400/26400"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestGroupsThatArePlacedByLabelShareNodes(t *testing.T) {
	t.Parallel()
	const byLabel = "\nplace = { count = 3 }"
	if got, want := placedPorts(t, reporting(t), "a"+byLabel, "b"+byLabel), "a:6379/26379 b:6389/26389"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
