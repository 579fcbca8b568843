package fleet

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/text"
)

// Validate checks the spec with its defaults and returns all problems, each with its path. errs
// block an apply; warnings do not. It does not check whether the engine knows a directive or
// whether a node exists.
func (s Spec) Validate() (warnings, errs []Problem) {
	s = s.WithDefaults()
	v := &validator{}
	v.name("fleet.name", "the fleet", s.Fleet.Name)
	if len(s.Groups) == 0 {
		v.warnf("group", "the spec has no group; add a [[group]] with name and nodes, or run redfleet adopt")
	}
	for i, g := range s.Groups {
		v.group(fmt.Sprintf("group[%d]", i), s.Fleet.Name, g)
	}
	v.uniqueAmongGroups(s.Groups)
	v.portsOnNodes(s.Groups)
	return v.warnings, v.errs
}

// validator collects problems.
type validator struct{ warnings, errs []Problem }

func (v *validator) errorf(path, format string, args ...any) {
	v.errs = append(v.errs, Problem{Path: path, Message: fmt.Sprintf(format, args...)})
}

func (v *validator) warnf(path, format string, args ...any) {
	v.warnings = append(v.warnings, Problem{Path: path, Message: fmt.Sprintf(format, args...)})
}

func (v *validator) group(path, fleet string, g GroupSpec) {
	v.name(path+".name", "the group", g.Name)
	v.oneOf(path+".topology", "topology", string(g.Topology), Topologies())
	v.engine(path+".engine", g.EngineSpec())
	v.nodes(path+".nodes", "the group", g.Nodes)
	v.port(path+".port", g.Port)
	v.tls(path, g)
	v.certificates(path+".certificates", g.Certificates)
	v.password(path+".password", g.Password)
	v.service(path+".service", fleet, g)
	v.recoveryPolicy(path, g)
	v.prefer(path+".prefer", g)
	v.preferredMaster(path+".preferred_master", g)
	v.onCrash(path+".on_crash", g)
	v.onIsolation(path+".on_isolation", g)
	v.faultResponses(path, g)
	v.onDrift(path+".on_drift", g)
	v.sentinel(path+".sentinel", g)
	v.cluster(path, g)
	v.durability(path, g)
	v.site(path+".site", g)
	v.users(path, g)
	v.config(path+".config", g)
	v.modules(path+".modules", g.Modules)
	v.backup(path+".backup", g)
}

// nameRule describes the rule of ValidName.
const nameRule = "1 to 63 lower-case letters, digits and hyphens, with no hyphen at either end (it becomes part of a DNS name)"

func (v *validator) name(path, what, name string) {
	switch {
	case name == "":
		v.errorf(path, "%s has no name; use %s", what, nameRule)
	case !ValidName(name):
		v.errorf(path, "%q is not a valid name; use %s", name, nameRule)
	}
}

func (v *validator) oneOf(path, what, word string, known []string) {
	if slices.Contains(known, word) {
		return
	}
	hint := ""
	if near, ok := text.Nearest(word, known); ok {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	v.errorf(path, "unknown %s %q: expected %s%s", what, word, quotedList(known, "or"), hint)
}

func (v *validator) nodes(path, owner string, nodes []string) {
	if len(nodes) == 0 {
		v.errorf(path, "%s has no nodes; list the node names, as in nodes = [\"n1\", \"n2\", \"n3\"]", owner)
	}
	first := map[string]int{}
	for i, n := range nodes {
		at := fmt.Sprintf("%s[%d]", path, i)
		if !ValidName(n) {
			v.errorf(at, "%q is not a valid node name; use %s", n, nameRule)
			continue
		}
		if j, seen := first[n]; seen {
			v.errorf(at, "node %q is listed twice (first at position %d); a node runs one instance of each kind", n, j+1)
			continue
		}
		first[n] = i
	}
}

func (v *validator) port(path string, port int) {
	if port < 1 || port > 65535 {
		v.errorf(path, "%d is not a valid port; use 1 to 65535", port)
	}
}

func (v *validator) password(path string, p PasswordSpec) {
	if p.Generate && p.File != "" {
		v.errorf(path, "generate and file are both set; keep one: the password is either generated or read from a file")
	}
}

// service checks that the service name is a label that Consul DNS can serve.
func (v *validator) service(path, fleet string, g GroupSpec) {
	if ValidName(g.Service) {
		return
	}
	if g.Service == fleet+"-"+g.Name {
		if ValidName(fleet) && ValidName(g.Name) { // otherwise already reported for the names
			v.errorf(path, "the default %q has %d characters and a DNS label allows at most 63; set a shorter service",
				g.Service, len(g.Service))
		}
		return
	}
	v.errorf(path, "%q is not a valid Consul service name; use %s", g.Service, nameRule)
}

func (v *validator) prefer(path string, g GroupSpec) {
	if g.Prefer == "" || len(g.Nodes) == 0 || slices.Contains(g.Nodes, g.Prefer) {
		return
	}
	hint := ""
	if near, ok := text.Nearest(g.Prefer, g.Nodes); ok {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	v.errorf(path, "node %q is not in the group, so it cannot be its first master; the nodes are %s%s",
		g.Prefer, quotedList(g.Nodes, "and"), hint)
}

// quotedList writes words as "a", "b" or "c", with the conjunction given, and
// stops after ten.
func quotedList(words []string, conjunction string) string {
	const most = 10
	var b strings.Builder
	for i, w := range words {
		switch {
		case i == most:
			fmt.Fprintf(&b, " … (%d in total)", len(words))
			return b.String()
		case i > 0 && i == len(words)-1:
			b.WriteString(" " + conjunction + " ")
		case i > 0:
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%q", w)
	}
	return b.String()
}

// Problem is an error or warning about a spec.
type Problem struct {
	// Path locates the problem, as in "group[1].sentinel.quorum", with zero-based indexes. It is
	// empty for the whole file.
	Path string `json:"path"`
	// Line is the 1-based line number, or 0 without a file.
	Line int `json:"line,omitempty"`
	// Message states what is wrong, why, and how to fix it.
	Message string `json:"message"`
}

// String formats the problem on one line.
func (p Problem) String() string {
	s := p.Message
	if p.Path != "" {
		s = p.Path + ": " + s
	}
	if p.Line > 0 {
		s = "line " + strconv.Itoa(p.Line) + ": " + s
	}
	return s
}
