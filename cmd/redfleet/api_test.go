package main

import (
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/cmd/redfleet/cli"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

// TestOffered compares the API with testdata/api.txt, which later releases must keep supporting.
// Before adding a flag there, make sure that it cannot open a file or run a binary on the
// coordinator.
func TestOffered(t *testing.T) {
	t.Parallel()
	root, app := cli.New(release, io.Discard, io.Discard)
	var b strings.Builder
	for _, v := range app.APICommands(cmdutil.Coordinator{}) {
		cmd, _, _ := root.Find(strings.Fields(v.Name))
		if cmd.CommandPath() != "redfleet "+v.Name || (cmd.Flags().Lookup("output") != nil) != (len(v.Documents) > 0) {
			t.Errorf("%s is %q, and has %d documents", v.Name, cmd.CommandPath(), len(v.Documents))
		}
		b.WriteString(v.Method() + " " + v.Path())
		for _, p := range v.Params {
			b.WriteString(" " + p.Name)
		}
		b.WriteString("\n")
	}
	want, err := os.ReadFile("testdata/api.txt")
	if string(want) != b.String() {
		t.Errorf("testdata/api.txt (%v) is not:\n%s", err, b.String())
	}
}

func decoded[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return v
}
