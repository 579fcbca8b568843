package specfile

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/textfile"
)

// ReadSpec reads an operator's spec. The spec comes back with its defaults
// filled in and is valid; warnings are what works and should be known. Where
// the file cannot be used, the error is an *Error with all that is wrong (with
// its lines), or says why the file could not be opened; warnings are given
// beside it.
func ReadSpec(path string) (fleet.Spec, []fleet.Problem, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return fleet.Spec{}, nil, fmt.Errorf("read the file: %w", err)
	}
	s, warnings, err := ParseSpec(path, text)
	if err != nil {
		return s, warnings, err
	}
	return s, warnings, named(path, s)
}

// ParseSpec is ReadSpec for a text that was read already; name is what problems call it. It also takes
// groups that are placed by label, which come back with stand-ins for their nodes.
func ParseSpec(name string, text []byte) (fleet.Spec, []fleet.Problem, error) {
	var s fleet.Spec
	f, err := parse(name, text, &s)
	if err != nil {
		return fleet.Spec{}, nil, err
	}
	errs, unnamed := f.refusedGenerate(s), f.unnamedPassword(s)
	errs = append(errs, standIns(&s)...)
	s = s.WithDefaults()
	warnings, invalid := s.Validate()
	warnings = append(warnings, unnamed...)
	errs = append(errs, invalid...)
	warnings = located(without(warnings, f.spoiled), f.at)
	if err := f.verdict(errs); err != nil {
		return fleet.Spec{}, warnings, err
	}
	return s, warnings, nil
}

// NamingSentinels are the groups for which the text of a spec says where the sentinels run.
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

// refusedGenerate: generate = false with no file leaves the group without a
// password, which redfleet never does (hazard E4). It is looked for before the
// defaults are in: the records cannot tell it from a line that was left out.
func (f *file) refusedGenerate(s fleet.Spec) []fleet.Problem {
	var out []fleet.Problem
	for i, g := range s.Groups {
		path := element("group", i) + ".password.generate"
		if f.has(path) && g.Password == (fleet.PasswordSpec{}) {
			out = append(out, fleet.Problem{Path: path, Message: "false, and no file is named: a group always has a password; " +
				"name a file, or take the line out to have one made"})
		}
	}
	return out
}

// unnamedPassword: file = "" stands for none in the records, and somebody who wrote it had
// a file in mind.
func (f *file) unnamedPassword(s fleet.Spec) []fleet.Problem {
	var out []fleet.Problem
	for i, g := range s.Groups {
		password := element("group", i) + ".password"
		if f.has(password+".file") && !f.has(password+".generate") && g.Password.File == "" {
			out = append(out, fleet.Problem{Path: password + ".file", Message: "names no file, so redfleet makes the password; " +
				"write the file's path, or generate = true where that is meant"})
		}
	}
	return out
}
