package fleet

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// LoadModule is the directive under which records store a group's modules, so that they change like any other setting
// that needs a restart. Its values have a name in place of the path. An agent without module support refuses to render it.
const LoadModule = "loadmodule"

var moduleName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.+-]{0,63}$`)

// ParseModule splits an entry of GroupSpec.Modules into the module's name and its arguments. Neither can be a path: only
// a node's administrator decides which code its servers can load, and some modules load the files that they are given.
func ParseModule(entry string) ([]string, error) {
	words, err := SplitArgs(entry)
	switch {
	case err != nil,
		strings.ContainsFunc(entry+strings.Join(words, ""), func(r rune) bool { return r < ' ' || r == 0x7f }):
		return nil, errors.New("check the quotes of this module's arguments, and remove any control characters")
	case len(words) == 0 || !moduleName.MatchString(words[0]) || strings.HasSuffix(words[0], ".so"):
		return nil, errors.New(`expected the name of a module's file without its directory and .so, as in "redisbloom"`)
	case strings.Contains(strings.Join(words, ""), "/"):
		return nil, errors.New("a module's arguments cannot contain a path; remove the argument with a /")
	}
	return words, nil
}

// ModuleNames returns the names in a list of modules with arguments.
func ModuleNames(modules []string) (names []string) {
	for _, entry := range modules {
		if words, _ := SplitArgs(entry); len(words) > 0 {
			names = append(names, words[0])
		}
	}
	return names
}

// ModulesNotIn returns the names of the modules that other lacks.
func ModulesNotIn(modules, other []string) []string {
	names := ModuleNames(other)
	return slices.DeleteFunc(ModuleNames(modules), func(name string) bool { return slices.Contains(names, name) })
}

// Modules returns the modules in a record's directives.
func (d Directives) Modules() []string { return d[LoadModule] }

// WithModules returns d with exactly the given modules. It does not modify d.
func (d Directives) WithModules(modules []string) Directives {
	if slices.Equal(d.Modules(), modules) {
		return d
	}
	out := Directives{}
	maps.Copy(out, d)
	out[LoadModule] = modules
	if len(modules) == 0 {
		delete(out, LoadModule)
	}
	return out
}

// WithDirectives returns g with the config and modules of a record. That config includes the directives of any
// durability level, but no chosen memory limit.
func (g GroupSpec) WithDirectives(all Directives) GroupSpec {
	g.Config, g.Modules, g.Durability, g.MaxLag = all.WithModules(nil).WithoutChosenMemory(), all.Modules(), Fast, 0
	return g
}

// LacksModules returns why the node cannot load the modules, or "" if it can or has not reported.
func (r *Report) LacksModules(modules []string) string {
	missing := ModulesNotIn(modules, r.Modules)
	if len(missing) == 0 || r.Node == "" {
		return ""
	}
	return fmt.Sprintf("%s does not have the module %s: install %[2]s.so in its modules_dir, as an executable file",
		r.Node, missing[0])
}

// RestartedForModules returns the servers to which an unfinished change of the group's modules has given a restart.
// They can lack a module of their master, and any command that failed on them was sent during that change.
func (st State) RestartedForModules(group string) (servers []Addr) {
	s := st.Groups[group].Settings
	for _, goal := range st.Goals {
		for _, i := range goal.Instances {
			if s != nil && i.Group == group && i.ModulesChange && i.Restart == s.Change {
				servers = append(servers, i.Addr)
			}
		}
	}
	return servers
}

func (v *validator) modules(path string, modules []string) {
	for i, entry := range modules {
		at := fmt.Sprintf("%s[%d]", path, i)
		if words, err := ParseModule(entry); err != nil {
			v.errorf(at, "%v", err)
		} else if slices.Contains(ModuleNames(modules[:i]), words[0]) {
			v.errorf(at, "module %q is listed twice; keep one entry", words[0])
		}
	}
}
