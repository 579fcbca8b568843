package fleet

import (
	"regexp"
	"strconv"
	"strings"
)

// directivePattern matches every directive name of Redis and Valkey.
var directivePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]*$`)

// ZoneDirective is the directive with which Valkey tells clients its zone.
const ZoneDirective = "availability-zone"

// config runs the checks that need no engine: each directive must fit on one line and must not be
// managed by redfleet.
func (v *validator) config(path string, g GroupSpec) {
	first := map[string]string{}
	for _, name := range g.Config.Names() {
		at := path + "." + name
		if !directivePattern.MatchString(strings.Replace(name, ".", "-", min(len(g.Modules), 1))) { // as in MODULE.NAME
			v.errorf(at, "%q is not a valid directive name; use only letters, digits, - and _", name)
			continue
		}
		lower := strings.ToLower(name)
		if other, seen := first[lower]; seen {
			v.errorf(at, "%s and %s are the same directive; keep one of them", other, name)
		}
		first[lower] = name
		if _, ok := SocketSwitch(name, g.Config[name]); ok {
			continue
		}
		if lower == ZoneDirective && g.AnnounceZone {
			v.errorf(at, "announce_zone sets %s to the zone of each node; remove this line or announce_zone", name)
		}
		if instead, owned := OwnedDirective(name); owned {
			v.errorf(at, "%s", OwnedMessage(name, instead))
			continue
		}
		v.configValues(at, g.Config[name])
	}
	v.minReplicas(path, g)
}

func (v *validator) configValues(at string, values []string) {
	if len(values) == 0 {
		v.errorf(at, "an empty list sets nothing; specify a value, or remove the directive")
	}
	for _, value := range values {
		if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			v.errorf(at, "the value contains a line break or another control character; each value must be one line (use a list for several lines)")
		}
	}
}

// minReplicas warns if restarting one node would block writes (hazard D4). Package speccheck
// rejects a value above the replica count, since it knows which groups already run that way.
func (v *validator) minReplicas(path string, g GroupSpec) {
	for _, name := range g.Config.Names() {
		lower := strings.ToLower(name)
		if lower != "min-replicas-to-write" && lower != "min-slaves-to-write" {
			continue
		}
		n, err := strconv.Atoi(g.Config.Value(name))
		if err == nil && n > 0 && n == g.Copies()-1 {
			v.warnf(path+"."+name, "with %s and a required replica count of %d, losing or restarting any replica blocks all writes", g.DescribeCopies(), n)
		}
	}
}
