package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

func TestEveryDurationFlagAcceptsDays(t *testing.T) {
	t.Parallel()
	found := 0
	for _, cmd := range documentedCommands(newRoot(io.Discard, io.Discard)) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			found++
			if err := f.Value.Set("1d12h"); err != nil || f.Value.String() != "36h0m0s" {
				t.Errorf("%s --%s is %s: %v", cmdutil.Name(cmd), f.Name, f.Value, err)
			}
		})
	}
	if found == 0 {
		t.Error("no duration flag was found")
	}
}

func TestDaysInFlagsAndParameters(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.run("apply", file(t, "spec.toml", shopSpec)).want(t, exitGood, "applied", "")
	s.run("audit", "--since", "7d").want(t, exitGood, "apply", "")
	s.run("audit", "--since", "7").want(t, exitUsage, "", `"10m ago"`)
	s.run("audit", "--since", "1M").want(t, exitUsage, "", "minutes or months")
	redfleet(t, "audit", "--since", "1w", "--api", s.serveAPI()).want(t, exitGood, "apply", "")
}

// TestCorrectedDirectivesWorkWhenPasted checks the corrections against the engine.
func TestCorrectedDirectivesWorkWhenPasted(t *testing.T) {
	t.Parallel()
	suggested := regexp.MustCompile(`(?m)(?:write|inner quotes:|such as) (?:[\w-]+ = )?(["'].*)$`)
	check := func(line string) outcome {
		return redfleet(t, "spec", "check", file(t, "spec.toml", shopSpec+"[group.config]\n"+line+"\n"))
	}
	for _, line := range []string{
		"maxmemory = 1GB", "maxmemory = 1 GB", "maxmemory = 1GiB", `maxmemory = "1 gb"`, "maxmemory-policy allkeys-lru",
		`save = ["900", "1"]`, `proc-title-template = "{title} {port}"`, `proc-title-template = "{title} \"it's\""`,
	} {
		got := check(line)
		m := suggested.FindStringSubmatch(got.stdout + got.stderr)
		if m == nil {
			t.Errorf("%s: no correction in %+v", line, got)
		} else if after := check(strings.Fields(line)[0] + " = " + m[1]); after.code != exitGood {
			t.Errorf("%s: after following %q: %+v", line, m[0], after)
		}
	}
}
