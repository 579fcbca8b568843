package speccheck

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/safeconf"
)

// durabilityWarnings warns of the values that the agents override, and of directives whose effect is unknown.
func durabilityWarnings(g fleet.GroupSpec) (out []fleet.Problem) {
	config := g.WithDurability()
	overrides := safeconf.For(config, g.Engine, g.EngineVersion).OnReplicaError(g.OnReplicaError)
	for _, name := range g.Config.Names() {
		if safe, unsafe := overrides.Replace(name, config.Value(name)); unsafe {
			out = append(out, fleet.Problem{Path: "config." + name, Message: fmt.Sprintf(
				"with %q, %s, so redfleet overrides it with %q at durability = %q; remove this line",
				config.Value(name), overrides[redisconf.Canonical(name)].Risk, safe, g.Durability)})
		}
	}
	if warning := safeconf.ModuleWarning(g); warning != "" {
		out = append(out, fleet.Problem{Path: "modules", Message: warning})
	}
	for _, name := range safeconf.Unclassified(config, g.Config.Names()) {
		out = append(out, fleet.Problem{Path: "config." + name, Message: fmt.Sprintf(
			"redfleet does not know whether this directive is safe with durability = %q; check that it cannot make "+
				"a replica or the AOF miss writes", g.Durability)})
	}
	return out
}
