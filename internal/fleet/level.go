package fleet

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// WithLevel returns g with a durability level, and with the default max_lag if the level needs one.
func (g GroupSpec) WithLevel(level Durability) GroupSpec {
	g.Durability = level
	if len(g.durable()) > 0 {
		setDefault(&g.MaxLag, DefaultMaxLag)
	}
	return g
}

// Level returns the durability level that a server with these directives has, whether the spec names the level or sets
// its directives.
func (d Directives) Level() Durability {
	replicas, _ := strconv.Atoi(d.Value("min-replicas-to-write", "min-slaves-to-write"))
	switch {
	case d.Synchronous():
		return Synchronous
	case replicas == 0:
		return Fast
	case d.Persistent() && d.SyncsWrites() && !strings.EqualFold(d.Value("no-appendfsync-on-rewrite"), "yes"):
		return Acknowledged
	}
	return Bounded
}

// Below reports whether d promises less than other.
func (d Durability) Below(other Durability) bool {
	return slices.Index(Durabilities(), string(d)) < slices.Index(Durabilities(), string(other))
}

// KeptLevel returns the level of an existing group, for a spec g of it that names none.
func KeptLevel(g, existing GroupSpec) Durability {
	switch {
	case existing.IsSynchronous():
		return Synchronous
	case existing.Durability != "" && existing.Durability != Fast:
		return existing.Durability
	}
	// A spec that was rebuilt from goals has the directives of its level instead of the name.
	level := existing.Config.Level()
	if g.Config.Level() != level && g.WithLevel(level).WithDurability().Equal(existing.WithDurability()) {
		return level
	}
	return Fast
}

// WithKeptLevels returns s with the levels of existing for the groups in unnamed, whose file names no level.
func (s Spec) WithKeptLevels(existing Spec, unnamed []string) Spec {
	s.Groups = slices.Clone(s.Groups)
	for i, g := range s.Groups {
		if is, exists := existing.Group(g.Name); exists && slices.Contains(unnamed, g.Name) {
			s.Groups[i] = g.WithLevel(KeptLevel(g, is))
		}
	}
	return s
}

// LevelChoice is the durability level of a new group whose spec names none.
type LevelChoice struct {
	Group string `json:"group"`
	// Durability is `synchronous` or `fast`.
	Durability Durability `json:"durability"`
	// Reason says why the group gets this level, and Otherwise how to choose the other. The wording can change.
	Reason    string `json:"reason"`
	Otherwise string `json:"otherwise"`
}

// DescribeLevels returns a sentence for each choice. Groups with the same reason share one.
func DescribeLevels(choices []LevelChoice) (texts []string) {
	var distinct []LevelChoice
	groups := map[LevelChoice][]string{}
	for _, c := range choices {
		group := c.Group
		c.Group = ""
		if groups[c] == nil {
			distinct = append(distinct, c)
		}
		groups[c] = append(groups[c], group)
	}
	for _, c := range distinct {
		subject := "group " + groups[c][0]
		if len(groups[c]) > 1 {
			subject = "each of the groups " + quotedList(groups[c], "and")
		}
		texts = append(texts, fmt.Sprintf("%s gets durability = %q because %s. %s", subject, c.Durability, c.Reason, c.Otherwise))
	}
	return texts
}
