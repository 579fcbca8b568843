package specfile

import (
	"fmt"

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
// placed by label, which get placeholder nodes.
func ParseSpec(name string, text []byte) (fleet.Spec, []fleet.Problem, error) {
	var s fleet.Spec
	f, err := parse(name, text, &s)
	if err != nil {
		return fleet.Spec{}, nil, err
	}
	errs, unnamed := f.refusedGenerate(s), f.unnamedPassword(s)
	errs = append(errs, addPlaceholderNodes(&s)...)
	s = s.WithDefaults()
	warnings, invalid := s.Validate()
	warnings = append(warnings, unnamed...)
	errs = append(errs, invalid...)
	warnings = withLines(withoutUndecoded(warnings, f.undecoded), f.at)
	if err := f.result(errs); err != nil {
		return fleet.Spec{}, warnings, err
	}
	return s, warnings, nil
}

// NamingSentinels returns the groups whose sentinel nodes are set explicitly in text.
func NamingSentinels(text []byte) (groups []string) {
	var s fleet.Spec
	if _, err := parse("", text, &s); err != nil {
		return nil
	}
	for _, g := range s.Groups {
		if g.Sentinel.Nodes != nil {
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
