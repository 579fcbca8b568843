package main

import (
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

func TestRepeatedFlags(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for _, c := range []struct{ line, stderr string }{
		{"backup list main --from a --from=b", "--from is given 2 times, and only one can be used"},
		{"backup list main --key a --key b --key b", "the other keys with --old-key"},
		{"import main --from a --from b", "--from is given 2 times"},
		{"recover --spec a --spec b", "--spec is given 2 times"},
		{"cluster move main --slots 1 --slots 2", "with commas"},
		{"credentials rotate main --password-file a --password-file b --api " + s.address, "--password-file is given"},
	} {
		s.run(strings.Fields(c.line)...).want(t, exitUsage, "", c.stderr)
	}

	store := t.TempDir()
	list := []string{"backup", "list", "main", "--from", store, "--key", s.keyFile}
	o := s.run(append(list, "-o", "table", "--output=json", "--from", store)...)
	o.want(t, exitGood, "", "warning: --from is given 2 times; the last one is used\nwarning: --output is given 2 times")
	if !json.Valid([]byte(o.stdout)) {
		t.Errorf("stdout is not JSON: %s", o.stdout)
	}
	if o := s.run(append(list, "--old-key", s.keyFile, "--old-key", s.keyFile)...); o.code != exitGood || o.stderr != "" {
		t.Errorf("a list flag: %+v", o)
	}
}

func TestEveryRepeatedFlagIsReported(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		if cmd.HasParent() && (cmd.PersistentPreRunE != nil || cmd.PersistentPreRun != nil) {
			t.Errorf("%s replaces the root's check", cmd.CommandPath())
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			stderr.Reset()
			err := cmdutil.CheckRepeatedFlags(cmd, []string{"--" + f.Name + "=1", "--" + f.Name + "=0"})
			if reported := err != nil || stderr.Len() > 0; reported == param.IsList(f) {
				t.Errorf("%s --%s: %v %s", cmd.CommandPath(), f.Name, err, &stderr)
			}
			if strings.HasSuffix(f.Name, "-file") && !param.IsList(f) && err == nil {
				t.Errorf("%s --%s names an input, and is not refused", cmd.CommandPath(), f.Name)
			}
		})
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(newRoot(io.Discard, &stderr))
}
