package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

var (
	//go:embed suite.txt
	suiteExceptions string
	//go:embed client.tcl
	suiteClient string
)

// suiteUnits returns the units of Redis's test suite that support an external server.
func suiteUnits() []string {
	var units []string
	for _, name := range strings.Fields(`dump protocol keyspace scan info-command type/string type/incr type/list
		type/set type/zset type/hash type/stream type/stream-cgroups sort expire other multi quit latency-monitor
		pubsub slowlog scripting functions introspection introspection-2 bitops bitfield geo hyperloglog lazyfree
		pause tracking replybufsize`) {
		units = append(units, "unit/"+name)
	}
	return units
}

// suiteBench runs Redis's test suite directly and through a proxy. It fails if a test that is not
// in suite.txt passes only directly.
type suiteBench struct {
	only  string // the units, as in clientsBench
	print func(line string)
}

func (b suiteBench) run(ctx context.Context, m *machine) error {
	dir := filepath.Join(m.temp, "suite")
	if err := copySuite(ctx, dir); err != nil {
		return err
	}
	excepted := readExceptions(suiteExceptions)
	var passed, through, named int
	var unnamed []error
	for _, unit := range suiteUnits() {
		if !among(b.only, unit) {
			continue
		}
		u := suiteUnit{m: m, dir: dir, name: unit, exceptions: excepted[unit]}
		direct, proxied, differ, err := u.compare(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", unit, err)
		}
		progress("%s: %d pass and %d fail without the proxy; %d of the passing tests fail through the proxy", unit, len(direct.passed), len(direct.failed), len(differ))
		passed, through = passed+len(direct.passed), through+len(direct.passed)-len(differ)
		for _, test := range differ {
			why, is := u.why[test]
			if is {
				named++
			} else {
				why = "NOT NAMED"
				unnamed = append(unnamed, fmt.Errorf("%s: %s\n    %s", unit, test, proxied.why(test)))
			}
			b.print(fmt.Sprintf("suite unit=%s test=%q why=%q", unit, test, why))
		}
	}
	b.print(fmt.Sprintf("suite direct=%d proxy=%d named=%d not_named=%d", passed, through, named, len(unnamed)))
	if passed == 0 {
		return errors.New("no test passes even without the proxy")
	}
	return errors.Join(unnamed...)
}

// exceptions are the tests of one unit in suite.txt.
type exceptions struct {
	why map[string]string
	// notRun lists the tests skipped when using the proxy.
	notRun []string
}

// readExceptions parses suite.txt into exceptions by unit.
func readExceptions(text string) map[string]exceptions {
	units, why := map[string]exceptions{}, ""
	for line := range strings.SplitSeq(text, "\n") {
		line, isTest := strings.CutPrefix(line, "\t")
		if !isTest {
			why = line
			continue
		}
		line, notRun := strings.CutPrefix(line, "! ")
		unit, test, _ := strings.Cut(line, ": ")
		e := units[unit]
		if e.why == nil {
			e.why = map[string]string{}
		}
		if notRun {
			e.notRun = append(e.notRun, test)
		}
		e.why[test], units[unit] = why, e
	}
	return units
}

// copySuite makes a writable copy of the suite and appends client.tcl to its client.
func copySuite(ctx context.Context, dir string) error {
	source, err := command(ctx, ".ci/fetch/redis-suite")
	if err != nil {
		return err
	}
	if err := os.CopyFS(dir, os.DirFS(strings.TrimSpace(source))); err != nil {
		return err
	}
	file := filepath.Join(dir, "tests", "support", "redis.tcl")
	client, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(client, suiteClient...), 0o600)
}
