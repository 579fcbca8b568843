package main

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

const release = `
-- go.mod --
module example.com/m
go 1.26
-- .ci/api.accepted --
# none
-- .ci/testdata/HEAD.go --
package main
import "example.com/m/lib"
func main() { _ = lib.Limits{1} }
-- internal/records/a.go --
package records
type Hidden struct {
	ID   int
	Next map[string]*deep
}

type deep struct{ base }

type base struct{ Level uint8 }

func (*deep) Notify(interface{ Send() }) error { return nil }
type Aliased struct{ Port int }
// more types
-- lib/a.go --
package lib
import "example.com/m/internal/records"
type Alias = records.Aliased
type Options struct{ Size int }
type Limits struct{ Max int }
type Runner interface{ Run() }
func Open(Options, []records.Hidden) {}
-- extra/a.go --
package extra
import "example.com/m/lib"
var Default lib.Options
-- e2e/rig/a.go --
package rig
func Helper() {}
-- cmd/tool/a.go --
package main
func Helper() {}
`

func TestCheck(t *testing.T) {
	t.Parallel()
	moveOptions := func(fields string) []string {
		return []string{"Options struct{ Size int }", "Options = records.Config", "// more types", "type Config struct{" + fields + "}"}
	}
	for _, c := range []struct {
		name  string
		edits []string // pairs of old and new text
		want  string   // part of the error, or empty if the change is compatible
	}{
		{"added field", []string{"Size int", "Size, Limit int"}, ""},
		{"internal types renamed and moved", []string{"Hidden", "Other", "Aliased", "Target", "records", "store"}, ""},
		{"internal package made public", []string{"internal/", ""}, ""},
		{"type moved behind an alias", moveOptions("Size int"), ""},
		{"e2e and commands", []string{"Helper", "Other"}, ""},
		{"accepted break", []string{"Open", "Start", "# none", "HEAD ./lib.Open"}, ""},
		{"break accepted for another commit", []string{"Open", "Start", "# none", "v1 ./lib.Open"}, "./lib.Open: removed"},
		{"removed package", []string{"extra", "other"}, "package ./extra: removed"},
		{"changed parameter", []string{"[]records", "*records"}, "./lib.Open: changed"},
		{"public type replaced", []string{"Open(Options", "Open(records.Hidden"}, "./lib.Open: changed"},
		{"added interface method", []string{"Run()", "Run(); Stop()"}, "Runner.Stop: added"},
		{"field of an aliased internal type", []string{"Port", "Address"}, "./lib.Alias.Port: removed"},
		{"field lost in a move", moveOptions(""), "./lib.Options.Size: removed"},
		{"field added to an exposed type", []string{"ID   int", "ID, Rank int"}, ""},
		{"field of an exposed type", []string{"ID ", "Key "}, "./lib.Open.ID: removed"},
		{"promoted field two types away", []string{"Level", "Depth"}, "./lib.Open.Next.Level: removed"},
		{"type of an exposed field", []string{"uint8", "string"}, "./lib.Open.Next.Level: changed"},
		{"method of an exposed type", []string{"Notify", "Tell"}, "./lib.Open.Next.Notify: removed"},
		{"method added to an exposed interface", []string{"Send()", "Send(); Close()"}, "./lib.Open.Next.Notify.Close: added"},
		{"exposed type replaced", []string{"[]records.Hidden", "[]records.Aliased"}, "./lib.Open.ID: removed"},
		{"exposed type no longer comparable", []string{"Level uint8", "Level uint8; Tags []string"}, "deep is no longer comparable"},
		{"program broken by the change", []string{"Max int", "Max, Min int"}, "against the working tree"},
		{"program that never compiled", []string{"Max int", "Max, Min int", "{1}", "{1, 2}"}, "against HEAD"},
		{"type error", []string{"Size int", "Size missing"}, "undefined: missing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			writeTree(t, root, release)
			for _, args := range []string{
				"init", "add .", "-c user.name=test -c user.email=test@example.com commit --no-gpg-sign -m release", "rm -r .",
			} {
				// The explicit directory and index protect the real repository if a git hook runs the tests.
				if _, err := run(root, "env", strings.Fields("GIT_DIR=.git GIT_INDEX_FILE=.git/index git "+args)...); err != nil {
					t.Fatal(err)
				}
			}
			writeTree(t, root, strings.NewReplacer(c.edits...).Replace(release))
			err := check(root, "HEAD", "HEAD") // twice, because the comparisons share the working tree's types
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func writeTree(t *testing.T, root, archive string) {
	t.Helper()
	files, err := txtar.FS(txtar.Parse([]byte(archive)))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
}
