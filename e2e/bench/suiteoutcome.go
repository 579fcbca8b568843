package main

import (
	"cmp"
	"regexp"
	"strings"
)

// outcome is what Redis's suite said of one unit.
type outcome struct {
	// passed has a name as often as a test of that name passed.
	passed []string
	failed map[string]string // with what the suite said
	// hung is the test in which the suite's time ran out, and broke what it said of an error outside of all tests.
	hung, broke string
}

var (
	suiteLine   = regexp.MustCompile(`(?m)^\[(ok|err|exception|TIMEOUT|skip|ignore|\d+/\d+ done)\]: `)
	suitePassed = regexp.MustCompile(`^(.*) \(\d+ ms\)`)
	suiteFailed = regexp.MustCompile(`(?s)^([^\n]*) in tests/\S+\.tcl\n(.*)`)
	suiteHung   = regexp.MustCompile(`=> \(IN PROGRESS\) (.*)`)
)

func readOutcome(text string) outcome {
	o := outcome{failed: map[string]string{}}
	text, _, _ = strings.Cut(text, "   The End\n")
	says := suiteLine.Split(text, -1)[1:]
	for i, mark := range suiteLine.FindAllStringSubmatch(text, -1) {
		passed, failed, hung := suitePassed.FindStringSubmatch(says[i]), suiteFailed.FindStringSubmatch(says[i]), suiteHung.FindStringSubmatch(says[i])
		switch kind := mark[1]; {
		case kind == "ok" && passed != nil:
			o.passed = append(o.passed, passed[1])
		case kind == "err" && failed != nil:
			o.failed[failed[1]] = cmp.Or(o.failed[failed[1]], short(failed[2]))
		case kind == "TIMEOUT" && hung != nil:
			o.hung = hung[1]
		case kind == "err", kind == "exception", kind == "TIMEOUT":
			o.broke = cmp.Or(o.broke, short(says[i]))
		}
	}
	return o
}

// short is the beginning of a text, in one line.
func short(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	return text[:min(len(text), 400)]
}

// lostIn are the tests that passed here and did not in the other.
func (o outcome) lostIn(other outcome) (tests []string) {
	left := map[string]int{}
	for _, test := range other.passed {
		left[test]++
	}
	for _, test := range o.passed {
		if left[test]--; left[test] < 0 {
			tests = append(tests, test)
		}
	}
	return tests
}

// why says what became of a test that did not pass.
func (o outcome) why(test string) string {
	if said, is := o.failed[test]; is {
		return said
	}
	return "it was not run: " + o.broke
}
