package daemon

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/text"
)

// otherVariable matches the NAME=VALUE pairs that are not meant as settings: those that Kubernetes injects for a
// Service whose name starts with redfleet, and those of the other commands.
var otherVariable = regexp.MustCompile(
	`^(\w+_(SERVICE_HOST=|SERVICE_PORT|PORT_\d+_|PORT=\w+://)|REDFLEET_(API|API_CA|AGENT_CONFIG|ACCOUNT_UID|POD)=)`)

// readSettings reads a daemon's settings from file and the environment. It warns about variables that are not settings,
// because a misspelled one would silently leave a default in place, such as a data directory outside the volume.
func readSettings[T any](file string, warnings io.Writer, read func(specfile.Source) (T, error)) (T, error) {
	const prefix = "REDFLEET_"
	var known []string
	cfg, err := read(specfile.Source{File: file, Getenv: func(name string) string {
		known = append(known, strings.TrimPrefix(name, prefix))
		return os.Getenv(name)
	}})
	slices.Sort(known)
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		key, ours := strings.CutPrefix(name, prefix)
		// Nothing is known if the file was unreadable.
		if !ours || len(known) == 0 || slices.Contains(known, key) || otherVariable.MatchString(variable) {
			continue
		}
		hint := ""
		if near, ok := text.Nearest(key, known); ok {
			hint = "; did you mean " + prefix + near + "?"
		}
		fmt.Fprintf(warnings, "warning: %s is not a setting of this daemon and is ignored%s\n", name, hint)
	}
	return cfg, err
}
