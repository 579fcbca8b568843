package specfile

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"

	"github.com/BurntSushi/toml"

	"github.com/redfleet/redfleet/internal/config/ports"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// ReadSpec reads a spec, fills in defaults, validates it and returns it with any warnings. For an
// invalid spec it returns the warnings and an *Error that lists every problem with its line.
func ReadSpec(path string) (fleet.Spec, []fleet.Problem, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return fleet.Spec{}, nil, fmt.Errorf("reading the file: %w", err)
	}
	s, warnings, err := ParseSpec(path, text)
	if err != nil {
		return s, warnings, err
	}
	return s, warnings, requireNamedNodes(path, s)
}

// ParseSpec is like ReadSpec, but parses text and uses name in messages. It also accepts groups
// placed by label, which get placeholder nodes. The level of a group that names no durability depends on the fleet;
// here it is "fast", unless the group is only valid as a synchronous one. Omitted ports are those of a new fleet.
func ParseSpec(name string, text []byte) (fleet.Spec, []fleet.Problem, error) {
	return ParseSpecWithLevels(name, text, nil)
}

// ParseSpecWithLevels is like ParseSpec, but takes the levels of the groups that name no durability.
func ParseSpecWithLevels(name string, text []byte, levels map[string]fleet.Durability) (fleet.Spec, []fleet.Problem, error) {
	var s fleet.Spec
	f, err := parse(name, text, &s)
	if err != nil {
		return fleet.Spec{}, nil, err
	}
	errs, unnamed := f.refusedGenerate(s), f.unnamedPassword(s)
	errs = append(errs, addPlaceholderNodes(&s)...)
	normalizeProve(s)
	for i, g := range s.Groups {
		s.Groups[i].Durability = cmp.Or(g.Durability, levels[g.Name])
		if s.Groups[i].Durability == "" && onlyValidAsSynchronous(s.Fleet, g) {
			s.Groups[i].Durability = fleet.Synchronous
		}
	}
	s, _ = ports.Fill(s.WithDefaults(), ports.OmittedIn(s), ports.Surroundings{})
	warnings, invalid := s.Validate()
	warnings = append(warnings, unnamed...)
	errs = append(errs, invalid...)
	warnings = withLines(withoutUndecoded(warnings, f.undecoded), f.at)
	if err := f.result(errs); err != nil {
		return fleet.Spec{}, warnings, err
	}
	return s, warnings, nil
}

// onlyValidAsSynchronous reports whether g has keys, such as on_slow_disk, that need the default level of a new group.
func onlyValidAsSynchronous(in fleet.FleetSpec, g fleet.GroupSpec) bool {
	valid := func(level fleet.Durability) bool {
		_, errs := fleet.Spec{Fleet: in, Groups: []fleet.GroupSpec{g.WithLevel(level)}}.Validate()
		return len(errs) == 0
	}
	hasSuchKeys := g.MaxLag != 0 || g.OnReplicaError != "" || g.OnSlowDisk != ""
	return hasSuchKeys && !valid(fleet.Fast) && valid(fleet.Synchronous)
}

// plainInterval matches the spellings of backup.prove that every release parses.
var plainInterval = regexp.MustCompile(`(?i)^(\d+ *d)?( *[\d.]+ *[hms])*$`)

// normalizeProve rewrites other spellings, because backup.prove is the only duration that is stored as text.
func normalizeProve(s fleet.Spec) {
	for i, g := range s.Groups {
		if gap, _ := g.Backup.VerifyInterval(); gap > 0 && !plainInterval.MatchString(g.Backup.Prove) {
			s.Groups[i].Backup.Prove = fleet.Period(gap).String()
		}
	}
}

// NamingSentinels returns the groups whose sentinel nodes are set explicitly in text.
func NamingSentinels(text []byte) []string {
	return groupsWhere(text, func(g fleet.GroupSpec) bool { return g.Sentinel.Nodes != nil })
}

// OmittingDurability returns the groups for which text names no durability level.
func OmittingDurability(text []byte) []string {
	return groupsWhere(text, func(g fleet.GroupSpec) bool { return g.Durability == "" })
}

// OmittingTLS returns the groups for which text names no TLS mode.
func OmittingTLS(text []byte) []string {
	return groupsWhere(text, func(g fleet.GroupSpec) bool { return g.TLS == "" })
}

// OmittedPorts returns the ports that text leaves out, by group.
func OmittedPorts(text []byte) map[string]ports.Omitted {
	var s fleet.Spec
	if _, err := parse("", text, &s); err != nil {
		return nil
	}
	return ports.OmittedIn(s)
}

// groupsWhere returns the names of the groups in text that match before defaults are applied.
func groupsWhere(text []byte, matches func(fleet.GroupSpec) bool) (groups []string) {
	var s fleet.Spec
	if _, err := parse("", text, &s); err != nil {
		return nil
	}
	for _, g := range s.Groups {
		if matches(g) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// refusedGenerate rejects generate = false without a file, because every group needs a password
// (hazard E4). It must run before defaults are applied, which treat false as unset.
func (f *file) refusedGenerate(s fleet.Spec) []fleet.Problem {
	var out []fleet.Problem
	for i, g := range s.Groups {
		path := element("group", i) + ".password.generate"
		if f.has(path) && g.Password == (fleet.PasswordSpec{}) {
			out = append(out, fleet.Problem{Path: path, Message: "generate is false and no file is set, but a group always has a " +
				"password; set file, or remove this line to generate one"})
		}
	}
	return out
}

// unnamedPassword warns about file = "", which counts as unset although a file was intended.
func (f *file) unnamedPassword(s fleet.Spec) []fleet.Problem {
	var out []fleet.Problem
	for i, g := range s.Groups {
		password := element("group", i) + ".password"
		if f.has(password+".file") && !f.has(password+".generate") && g.Password.File == "" {
			out = append(out, fleet.Problem{Path: password + ".file", Message: "the path is empty, so redfleet generates the password; " +
				"specify a path, or set generate = true if that is intended"})
		}
	}
	return out
}

// SpecText writes a spec as TOML that ReadSpec reads back.
func SpecText(s fleet.Spec) ([]byte, error) {
	var b bytes.Buffer
	enc := toml.NewEncoder(&b)
	enc.Indent = ""
	if err := enc.Encode(withEngineInName(s)); err != nil {
		return nil, fmt.Errorf("writing a spec as TOML: %w", err)
	}
	// The encoder never omits a table that has both a list and a number.
	emptyPreference := regexp.MustCompile(`(?m)^\[group\.preferred_master\]\n(\[|\n|\z)`)
	return engineTables(emptyPreference.ReplaceAll(b.Bytes(), []byte("$1"))), nil
}

// maxPlaced limits place.count. It exceeds what one master can replicate to.
const maxPlaced = 100

// addPlaceholderNodes adds placeholder nodes to groups placed by label, so that they can be validated like
// other groups. Package placement substitutes the real nodes.
func addPlaceholderNodes(s *fleet.Spec) (errs []fleet.Problem) {
	placed := 0
	for i := range s.Groups {
		g, path := &s.Groups[i], element("group", i)
		wrong := func(key, message string) {
			errs = append(errs, fleet.Problem{Path: path + "." + key, Message: message})
		}
		switch {
		case g.Place == nil:
			continue
		case g.Nodes != nil:
			wrong("place", "nodes and place are both set; keep one: nodes are either listed or selected automatically")
			continue
		case g.Prefer != "":
			wrong("prefer", "prefer cannot be used with place, which might not select this node; remove this line")
			g.Prefer = ""
		}
		if n := g.Place.Count; n < 1 || n > maxPlaced {
			wrong("place.count", fmt.Sprintf("specify the number of nodes, from 1 to %d, as in count = 3", maxPlaced))
			g.Place.Count = 3
		}
		if placed += g.Place.Count; placed > maxEntries {
			wrong("place.count", fmt.Sprintf("the groups up to here place more than %d servers; split the fleet", maxEntries))
			s.Groups = s.Groups[:i]
			return errs
		}
		for n := range g.Place.Count {
			g.Nodes = append(g.Nodes, fmt.Sprintf("placed-%d-%d", i, n+1))
		}
	}
	return errs
}

// requireNamedNodes returns an error if the spec places any group by label.
func requireNamedNodes(file string, s fleet.Spec) error {
	for _, g := range s.Groups {
		if g.Place != nil {
			return fmt.Errorf("%s places group %s by label, and this command needs the nodes by name; run it without the spec, or list them under nodes", file, g.Name)
		}
	}
	return nil
}
