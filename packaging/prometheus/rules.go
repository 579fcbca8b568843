// Package prometheus reads alerts.yml, so that coordinators raise the same alerts as Prometheus, with the same texts.
package prometheus

import (
	"cmp"
	_ "embed"
	"strings"
	"sync"
	"text/template"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/redfleet/redfleet/internal/fleet"
)

//go:embed alerts.yml
var source []byte

// Rule is an alerting rule.
type Rule struct {
	// For is how long the condition must last.
	For      time.Duration
	Severity fleet.Severity

	summary, firstStep *template.Template
}

// Rules returns the rules by name. Callers must not change the map.
var Rules = sync.OnceValue(func() map[string]Rule {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert               string
				For                 time.Duration
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(source, &file); err != nil {
		panic(err) // the file is a part of the binary
	}
	rules := map[string]Rule{}
	for _, r := range file.Groups[0].Rules {
		if r.Alert != "" {
			rules[r.Alert] = Rule{For: r.For, Severity: fleet.Severity(r.Labels["severity"]),
				summary: parse(r.Annotations["summary"]), firstStep: parse(r.Annotations["first_step"])}
		}
	}
	return rules
})

func parse(annotation string) *template.Template {
	return template.Must(template.New("").Option("missingkey=zero").Parse("{{ $labels := . }}" + annotation))
}

// Describe returns a with its summary and first step. An alert of a later release has only its name for a summary.
func Describe(fleetName string, a fleet.Alert) fleet.Alert {
	labels := map[string]string{"fleet": fleetName, "group": a.Group, "node": a.Node, "coordinator": a.Node, "unit": a.Unit,
		"operation": a.Operation, "proxy": a.Proxy}
	expand := func(t *template.Template) string {
		var text strings.Builder
		if t != nil {
			_ = t.Execute(&text, labels) // a test runs every template
		}
		return text.String()
	}
	rule := Rules()[a.Name]
	a.Summary, a.FirstStep = cmp.Or(expand(rule.summary), a.Name), expand(rule.firstStep)
	return a
}
