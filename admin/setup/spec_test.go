package setup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestTheSpecHasAUserUnlessTheEngineMayBeRedis6(t *testing.T) {
	deploy := specfile.Hosts{Packages: []string{"redfleet.deb"}}
	for name, c := range map[string]struct {
		plan Plan
		want bool
	}{
		"TLS":                {Plan{Topology: fleet.Sentinel, Engine: fleet.EngineRedis, TLS: true}, true},
		"a cluster with TLS": {Plan{Topology: fleet.Cluster, Engine: fleet.EngineRedis, TLS: true}, true},
		"Valkey":             {Plan{Topology: fleet.Replication, Engine: fleet.EngineValkey}, true},
		"synchronous":        {Plan{Topology: fleet.Sentinel, Engine: fleet.EngineRedis, Deploy: deploy}, true},
		"a plaintext cache":  {Plan{Topology: fleet.Sentinel, Engine: fleet.EngineRedis, Deploy: deploy, Cache: true}, false},
		"plaintext, manual":  {Plan{Topology: fleet.Sentinel, Engine: fleet.EngineRedis}, false},
	} {
		c.plan.Fleet = "shop"
		for i := range 3 {
			c.plan.Nodes = append(c.plan.Nodes, Node{Name: fmt.Sprint("n", i+1)})
		}
		text, err := c.plan.specText()
		errtest.Must(t, err)
		hasUser := func(text string) bool {
			spec, _, err := specfile.ParseSpec(SpecFile, []byte(text))
			errtest.Must(t, err)
			return fleet.SameUsers(spec.Groups[0].Users, []fleet.UserSpec{fleet.ApplicationUser()})
		}
		text, _, _ = strings.Cut(text, "\n## ") // without the examples
		enabled := regexp.MustCompile(`(?m)^# (\[\[group.user|name = |commands = |keys = |channels = )`).ReplaceAllString(text, "$1")
		if hasUser(text) != c.want || !hasUser(enabled) {
			t.Errorf("%s: want the user enabled = %t in:\n%s", name, c.want, text)
		}
	}
}

func TestTheSpecIsShortAndShowsThreeKindsOfGroups(t *testing.T) {
	plan := Plan{Fleet: "shop", Topology: fleet.Sentinel, Engine: fleet.EngineValkey, TLS: true,
		Nodes: []Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}, Deploy: specfile.Hosts{Packages: []string{"redfleet.deb"}}}
	text := errtest.Value(plan.specText())
	if lines := strings.Count(text, "\n"); lines > 60 {
		t.Errorf("the spec has %d lines", lines)
	}
	first, examples, _ := strings.Cut(text, "\n## ")
	spec, warnings, err := specfile.ParseSpec(SpecFile, []byte(first+"\n## "+strings.ReplaceAll(examples, "\n# ", "\n")))
	if err != nil || len(warnings) > 0 {
		t.Fatalf("with the examples enabled: %v, %v", err, warnings)
	}
	var got []string
	for _, g := range spec.Groups {
		got = append(got, fmt.Sprintf("%s %s %s %s users=%d backup=%t",
			g.Name, g.Engine, g.TLS, g.Durability, len(g.Users), g.Backup.To != ""))
	}
	want := []string{"main valkey on synchronous users=1 backup=false", "jobs valkey on synchronous users=1 backup=true",
		"sessions valkey on synchronous users=1 backup=true", "cache valkey on fast users=1 backup=false"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
