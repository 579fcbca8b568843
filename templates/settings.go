package templates

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// setting is a directive from the spec, split into arguments.
type setting struct {
	name  string
	lines [][]string
}

var directiveName = regexp.MustCompile(`^[a-z][a-z0-9._-]*$`)

// Settings returns the spec's directives as lines, sorted by name. Values are requoted, so that
// none can inject another line.
func (d RedisData) Settings() ([]string, error) {
	var lines []string
	all, err := d.settings()
	for _, s := range all {
		for _, args := range s.lines {
			lines = append(lines, s.name+" "+redisconf.Join(args...))
		}
	}
	return lines, err
}

// settings parses the spec's directives. It rejects owned, invalid and duplicate names, and
// unbalanced quotes.
func (d RedisData) settings() ([]setting, error) {
	var all []setting
	seen, counts := map[string]string{}, redisconf.WithoutAliases(d.Config)
	for _, name := range d.Config.Names() {
		if on, ok := fleet.SocketSwitch(name, d.Config[name]); ok {
			if on { // a relative path cannot exceed the length limit; clients still need the password
				all = append(all, setting(one(fleet.SocketDirective, cmp.Or(d.Socket, "redis.sock"))), setting(one("unixsocketperm", "666")))
			}
			continue
		}
		s, err := parseSetting(name, d.Config[name])
		if err != nil {
			return nil, err
		}
		lower := strings.ToLower(name)
		if twin, twice := seen[lower]; twice {
			return nil, fmt.Errorf("config: %q and %q are the same directive; keep one of them", twin, name)
		}
		seen[lower] = name
		if _, one := counts[name]; one {
			all = append(all, s)
		}
	}
	return all, nil
}

func parseSetting(name string, values []string) (setting, error) {
	s := setting{name: redisconf.Canonical(name)}
	if !directiveName.MatchString(s.name) {
		return s, fmt.Errorf("config: %q is not a valid directive name", name)
	}
	if instead, owned := fleet.OwnedDirective(s.name); owned {
		return s, fmt.Errorf("config: %s", fleet.OwnedMessage(name, instead))
	}
	if len(values) == 0 {
		return s, fmt.Errorf("config: %q has no value", name)
	}
	for _, value := range values {
		args, err := redisconf.Split(value)
		if err != nil {
			return s, fmt.Errorf("config: the value of %q: %w", name, err)
		}
		if len(args) == 0 {
			args = []string{""} // save = "" turns it off
		}
		s.lines = append(s.lines, args)
	}
	return s, nil
}

// Default returns a line that sets name to value, or a comment if the spec overrides it. A feature that can crash this
// version of the engine is turned off instead.
func (d RedisData) Default(name, value string) string {
	for set := range d.Config {
		if redisconf.Canonical(set) == redisconf.Canonical(name) {
			return "# " + name + ": see the spec's settings below"
		}
	}
	if value == "yes" && d.crashesWith(name) {
		value = "no"
	}
	return name + " " + value
}
