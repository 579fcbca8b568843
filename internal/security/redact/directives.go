package redact

import (
	_ "embed"
	"regexp"
	"slices"
	"strings"
	"sync"
)

//go:embed directives.txt
var directiveList string

var knownDirectives = sync.OnceValue(func() []string {
	_, names, _ := strings.Cut(directiveList, "\n") // the first line is a comment
	return strings.Fields(names)
})

// DirectiveName returns name if an engine has such a directive. Any other word may be a password that has slipped onto
// a line of its own.
func DirectiveName(name string) string {
	if slices.Contains(knownDirectives(), strings.ToLower(name)) {
		return name
	}
	return Removed
}

// DirectiveNames replaces the unknown names in config, in place. Several of them become one entry.
func DirectiveNames[Value any](config map[string]Value) {
	for name, value := range config {
		if DirectiveName(name) != name {
			delete(config, name)
			config[Removed] = value
		}
	}
}

// namedDirective matches the name in a problem with a spec's directive, and in an engine's refusal to set one.
var namedDirective = regexp.MustCompile(`((?:^|[\s.])config\.|for CONFIG SET - '|Unsupported CONFIG parameter: )([^\s']*[^\s':,;.)])`)

// withKnownDirectives applies DirectiveName to the directives that a message names.
func withKnownDirectives(text string) string {
	return namedDirective.ReplaceAllStringFunc(text, func(match string) string {
		parts := namedDirective.FindStringSubmatch(match)
		return parts[1] + DirectiveName(parts[2])
	})
}
