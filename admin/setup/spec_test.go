package setup

import (
	"fmt"
	"regexp"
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
		enabled := regexp.MustCompile(`(?m)^# (\[\[group.user|name = |commands = |keys = |channels = )`).ReplaceAllString(text, "$1")
		if hasUser(text) != c.want || !hasUser(enabled) {
			t.Errorf("%s: want the user enabled = %t in:\n%s", name, c.want, text)
		}
	}
}
