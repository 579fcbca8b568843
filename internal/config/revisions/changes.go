package revisions

import (
	"strings"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/redact"
)

// maxChanges limits the changes of a revision, which can concern thousands of groups.
const maxChanges = 20

// Change is a difference between a revision and the previous one.
type Change struct {
	Group string `json:"group"`
	// Key is a spec key, or empty if To says that the group was `added` or `removed`.
	Key string `json:"key"`
	// From and To are the old and the new value, as `spec diff` prints them. A value that may contain a secret, such as
	// a module's argument or directive, is `(hidden)`.
	From string `json:"from"`
	To   string `json:"to"`
}

// AddChanges sets Changes and More in a result of List. They are not stored, so that older revisions have them too.
func AddChanges(list []Revision) {
	for i, r := range list {
		var before fleet.Spec
		if i > 0 {
			before = list[i-1].Spec
		}
		if hasPrevious := i > 0 && list[i-1].Readable() || r.Number == 1; !hasPrevious || !r.Readable() {
			continue
		}
		lines := specdiff.DiffSpecs(before, r.Spec)
		for _, l := range lines[:min(len(lines), maxChanges)] {
			list[i].Changes = append(list[i].Changes, changeOf(l))
		}
		list[i].More = len(lines) - len(list[i].Changes)
	}
}

func changeOf(l specdiff.Line) Change {
	if l.Key == "" {
		return Change{Group: l.Group, To: l.To}
	}
	show := func(value string) string {
		directive, isDirective := strings.CutPrefix(l.Key, "config.")
		hasArguments := l.Key == "modules" && strings.ContainsAny(value, ` \`) // in JSON, a tab is \t
		if value != "" && isDirective && redact.MayBeSecret(directive) || hasArguments {
			return "(hidden)"
		}
		return l.FormatValue(value)
	}
	return Change{Group: l.Group, Key: l.Key, From: show(l.From), To: show(l.To)}
}
