package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// deniableWrite is a write that the rules for the default user can deny, and that an AOF stores under its own name.
type deniableWrite struct {
	name string
	// categories omits @all and @write.
	categories string
	writesKey  bool
}

// deniableWrites omits MIGRATE, which is stored as DEL, and PFDEBUG, which changes only an encoding.
func deniableWrites() []deniableWrite {
	const keyspace, function = "@keyspace @slow @dangerous", "@scripting @slow"
	return []deniableWrite{
		{"flushall", keyspace, false}, {"flushdb", keyspace, false},
		{"function|delete", function, false}, {"function|flush", function, false},
		{"function|load", function, false}, {"function|restore", function, false},
		{"restore", keyspace, true}, {"restore-asking", keyspace, true},
		{"sort", "@set @sortedset @list @slow @dangerous", true}, {"swapdb", "@keyspace @fast @dangerous", false},
	}
}

// allowedBy reports whether command rules allow w with any arguments, and with at least some.
func (w deniableWrite) allowedBy(rules []string) (always, sometimes bool) {
	parent, _, _ := strings.Cut(w.name, "|")
	names := append(strings.Fields(w.categories), "@all", "@write", w.name, parent)
	for _, rule := range rules {
		switch rule = strings.ToLower(rule); {
		case rule == "allcommands", rule == "nocommands":
			always = rule == "allcommands"
			sometimes = always
		case strings.HasPrefix(rule, "+"+w.name+"|"): // one first argument
			sometimes = true
		case (strings.HasPrefix(rule, "+") || strings.HasPrefix(rule, "-")) && slices.Contains(names, rule[1:]):
			always = rule[0] == '+'
			sometimes = always
		}
	}
	return always, sometimes
}

// deniedWrites returns the writes that r denies. An affected engine can skip them in its AOF (hazard D18).
func (r DefaultRules) deniedWrites() (names []string) {
	for _, w := range deniableWrites() {
		if always, _ := w.allowedBy(r); r.Restrict() && !always {
			names = append(names, w.name)
		}
	}
	return names
}

// UndoneWrite is a write that a named user may run and the default user may not.
type UndoneWrite struct{ User, Command string }

// UndoneWrites is a list of them, ordered by user.
type UndoneWrites []UndoneWrite

// UndoneWrites returns the writes that an affected engine could lose when it loads an AOF.
func (g GroupSpec) UndoneWrites() (undone UndoneWrites) {
	denied := g.DefaultRules().deniedWrites()
	for i := 0; len(denied) > 0 && i < len(g.Users); i++ {
		rules := g.Users[i].Rules()
		writesKeys := slices.ContainsFunc(rules, func(rule string) bool {
			access, _, isPattern := strings.Cut(strings.ToLower(rule), "~")
			return isPattern && access != "%r" && !strings.HasPrefix(access, "&") || access == "allkeys"
		})
		for _, w := range deniableWrites() {
			if _, may := w.allowedBy(rules); may && slices.Contains(denied, w.name) && (writesKeys || !w.writesKey) {
				undone = append(undone, UndoneWrite{g.Users[i].Name, w.name})
			}
		}
	}
	return undone
}

// StillAllowed follows the name of a denied write that a named user may run.
const StillAllowed = "*"

// DeniedWrites returns the writes that the default user is denied, marked with StillAllowed where that applies. The AOF
// needs a rewrite whenever the list gains an entry.
func (l UserList) DeniedWrites() []string {
	names := l.Default.deniedWrites()
	for _, w := range (GroupSpec{Users: l.Users, DefaultUser: l.Default.Spec()}).UndoneWrites() {
		if i := slices.Index(names, w.Command); i >= 0 {
			names[i] += StillAllowed
		}
	}
	return names
}

// Warning describes the risk and its remedies, or returns "" for an empty list.
func (undone UndoneWrites) Warning() string {
	if len(undone) == 0 {
		return ""
	}
	var commands []string
	others := map[string]bool{}
	for _, w := range undone {
		if w.User == undone[0].User {
			commands = append(commands, w.Command)
		} else {
			others[w.User] = true
		}
	}
	also := ""
	if len(others) > 0 {
		also = fmt.Sprintf(" (%d users are affected)", len(others)+1)
	}
	return fmt.Sprintf("user %q may run %s, which default_user denies%s; this engine loads its AOF with the permissions "+
		"of default, so a restart can undo such a write; deny these commands to the user too, allow them to default, "+
		"or use Redis 8.8 or later", undone[0].User, strings.Join(commands, ", "), also)
}

// LoadsAOFAsDefault reports whether g has an AOF, which that version of its engine loads with the permissions of the
// default user. An unknown version is assumed to do so.
func (g GroupSpec) LoadsAOFAsDefault(version string) bool {
	return g.WithDurability().Persistent() && (g.Engine == EngineValkey || SeriesNumber(version) < 808)
}

// UndoneWrites returns those of g if any of its nodes runs an affected engine, or would after a restart.
func (st State) UndoneWrites(g GroupSpec) UndoneWrites {
	undone := g.UndoneWrites()
	for i := 0; len(undone) > 0 && i < len(g.Nodes); i++ {
		report := st.Reports[g.Nodes[i]].Report
		installed, _ := report.Engine(g.EngineSpec())
		running, known := st.RunningEngine(g.Nodes[i], g.Name)
		if g.LoadsAOFAsDefault(cmp.Or(g.EngineVersion, installed)) || known && g.LoadsAOFAsDefault(running.Version) {
			return undone
		}
	}
	return nil
}
