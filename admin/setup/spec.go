package setup

import (
	_ "embed"
	"fmt"
	"strings"
	"text/template"

	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// groupName is the name of a new fleet's first group.
const groupName = "main"

//go:embed fleet.toml.tmpl
var specTemplate string

// specText returns the spec, followed by examples of other groups.
func (p Plan) specText() (string, error) {
	t, err := template.New("fleet.toml").Parse(specTemplate)
	if err != nil {
		return "", fmt.Errorf("parsing the fleet.toml template: %w", err)
	}
	spec := p.spec().Groups[0]
	app := fleet.ApplicationUser()
	store := ""
	if p.Backup != "" {
		store = specfile.Literal(strings.TrimSpace(p.Backup))
	}
	var b strings.Builder
	err = t.Execute(&b, map[string]any{
		"Fleet": p.Fleet, "Group": groupName, "Topology": p.Topology, "Engine": p.Engine,
		"Nodes": tomlArray(spec.Nodes), "Shards": spec.Shards, "TLS": p.TLS, "Backup": store,
		"NoGroup": p.NoGroup, "Durability": p.level(), "Cache": p.Cache, "HasUsers": p.hasUsers(), "User": app.Name,
		"Commands": tomlArray(app.Commands), "Keys": tomlArray(app.Keys), "Channels": tomlArray(app.Channels),
	})
	if err != nil {
		return "", fmt.Errorf("generating fleet.toml: %w", err)
	}
	return b.String(), nil
}

// level returns the durability to write into the spec. It is "" if that depends on whether proxies are set up manually.
func (p Plan) level() fleet.Durability {
	if p.Cache {
		return fleet.Fast
	}
	if !p.ForDeploy() {
		return ""
	}
	choice, _ := speccheck.ChooseLevel(fleet.State{}, p.Fleet, p.spec().Groups[0], true) // fails only without proxies
	return choice.Durability
}

// hasUsers reports whether the first group's engine is certain to support named users. Redis 6.2 does not, and it
// supports neither TLS nor synchronous durability.
func (p Plan) hasUsers() bool {
	return p.TLS || p.Engine == fleet.EngineValkey || p.level() == fleet.Synchronous
}

// tomlArray formats names as a TOML array. It does not escape them.
func tomlArray(names []string) string { return `["` + strings.Join(names, `", "`) + `"]` }
