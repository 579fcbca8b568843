package setup

import (
	_ "embed"
	"fmt"
	"strings"
	"text/template"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// groupName is the name of a new fleet's first group.
const groupName = "main"

//go:embed fleet.toml.tmpl
var specTemplate string

// specText returns the spec with a comment on each key.
func (p Plan) specText() (string, error) {
	t, err := template.New("fleet.toml").Parse(specTemplate)
	if err != nil {
		return "", fmt.Errorf("parsing the fleet.toml template: %w", err)
	}
	spec := p.spec().Groups[0]
	var b strings.Builder
	err = t.Execute(&b, map[string]any{
		"Fleet": p.Fleet, "Group": groupName, "Topology": p.Topology, "Engine": p.Engine,
		"Nodes": tomlArray(spec.Nodes), "First": p.Nodes[0].Name, "Sentinel": topology.Has(p.Topology, fleet.KindSentinel),
		"SentinelNodes": tomlArray(spec.Sentinel.Nodes), "Quorum": spec.Sentinel.Quorum, "Shards": spec.Shards, "TLS": p.TLS,
		"NoGroup": p.NoGroup,
	})
	if err != nil {
		return "", fmt.Errorf("generating fleet.toml: %w", err)
	}
	return b.String(), nil
}

// tomlArray formats names as a TOML array. It does not escape them.
func tomlArray(names []string) string { return `["` + strings.Join(names, `", "`) + `"]` }
