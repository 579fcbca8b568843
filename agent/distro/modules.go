package distro

import (
	"fmt"
	"os"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// modules returns the modules in a server's configuration as a spec lists them, and why any of them would not load after
// the move.
func (s surveyor) modules(set settings) (modules, refused []string) {
	for _, d := range set.lines {
		if d.Name != fleet.LoadModule || len(d.Args) == 0 {
			continue
		}
		entry := redisconf.Join(append([]string{engine.ModuleName(d.Args[0])}, d.Args[1:]...)...)
		e, err := engine.Engine{ModulesDir: s.ModulesDir}.WithModules([]string{entry})
		switch {
		case err != nil:
			refused = append(refused, fmt.Sprintf("it loads %s, which it could not after its move: %v", d.Args[0], err))
		case !sameSize(d.Args[0], e.Modules[0][0]):
			refused = append(refused, fmt.Sprintf("it loads %s, but would load %s after its move: copy the first to the node's modules_dir",
				d.Args[0], e.Modules[0][0]))
		default:
			modules = append(modules, entry)
		}
	}
	return modules, refused
}

// sameSize reports whether two modules have the same size. They can be too large to read in each survey.
func sameSize(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst != nil || errSecond == nil && first.Size() == second.Size() // a relative path cannot be compared
}

// moduleSettings returns the directives of modules that a server's configuration sets. Their defaults are not known.
func moduleSettings(lines []redisconf.Directive, live, defaults map[string]string) fleet.Directives {
	out := fleet.Directives{}
	for _, d := range lines {
		_, ofEngine := defaults[d.Name]
		_, owned := fleet.OwnedDirective(d.Name)
		if value, exists := live[d.Name]; exists && !ofEngine && !owned {
			out[d.Name] = valuesOf(d.Name, value, lines)
		}
	}
	return out
}
