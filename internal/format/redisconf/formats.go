package redisconf

import (
	"github.com/redfleet/redfleet/internal/fleet"
)

// WithoutAliases removes aliases of the same directive, which groups from earlier versions can contain.
// The last one wins, as in the engine.
func WithoutAliases(config fleet.Directives) fleet.Directives {
	out, last := fleet.Directives{}, map[string]string{}
	for _, name := range config.Names() {
		delete(out, last[Canonical(name)])
		out[name], last[Canonical(name)] = config[name], name
	}
	return out
}
