package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestSuite(t *testing.T) {
	const (
		head = "package p\nimport \"testing\"\n"
		long = "//go:build long\n\n" + head
		good = "func TestGood(t *testing.T) { t.Log(\"figure=1\") }\n"
		bad  = "func TestBad(t *testing.T) { t.Error(\"the reason\") }\n"
	)
	for name, tc := range map[string]struct{ source, args, prints, err string }{
		"a pass":                  {head + good, "", "1 passed, 0 failed", "<nil>"},
		"a failure":               {head + good + bad, "", "the reason", "failed: ./p TestBad\n    p_test.go:4: the reason"},
		"a failure with -v":       {head + good + bad, "-v", "the reason", "failed: ./p TestBad\n    p_test.go:4: the reason"},
		"a skipped subtest":       {head + `func TestA(t *testing.T) { t.Run("b", (*testing.T).SkipNow) }`, "", "1 failed", "skipped: ./p TestA/b"},
		"a timeout":               {head + "func TestA(t *testing.T) { select {} }", "-timeout=1s", "test timed out", "failed: ./p"},
		"a compile error":         {head + good + "var _ = missing", "", "undefined: missing", "failed: ./p"},
		"TestMain runs nothing":   {head + good + "func TestMain(m *testing.M) {}", "", "0 passed", "did not finish: ./p TestGood"},
		"an empty suite":          {long + good, "", "", "no test is selected"},
		"a package without tests": {head + good, "./p ./q", "", "no test in ./q"},
		"an unknown tag":          {"//go:build slow\n\n" + head + good, "", "", "no suite runs"},
		"a mark":                  {long + "//suite:ci\n" + good + bad, "-tag=long -marked=ci", "1 passed, 0 failed", "<nil>"},
		"the first share":         {head + good + bad, "-share=1/2", "1 passed, 0 failed", "<nil>"},
		"the second share":        {head + good + bad, "-share=2/2", "0 passed, 1 failed", "failed: ./p TestBad"},
		"tests left out":          {head + good + bad, "-skip=Bad", "1 passed, 0 failed", "<nil>"},
		"patterns and logs":       {head + good + bad, "-v -run=Good|Bad -skip=Bad p/", "figure=1", "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			files := fstest.MapFS{
				"go.mod": {Data: []byte("module m\n")}, "p/p_test.go": {Data: []byte(tc.source)},
				"other/go.mod": {Data: []byte("module other\n")}, "other/p_test.go": {Data: []byte(head + bad)}, // never run
			}
			if err := os.CopyFS(".", files); err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			err := run(t.Context(), &out, strings.Fields(tc.args))
			if !strings.Contains(fmt.Sprint(err), tc.err) || !strings.Contains(out.String(), tc.prints) {
				t.Errorf("got error %v and this output, want %q and %q:\n%s", err, tc.err, tc.prints, &out)
			}
		})
	}
}

func TestInterruptedTestLeavesNothing(t *testing.T) {
	const source = `package p
import ("os"; "os/exec"; "syscall"; "testing")
func TestA(t *testing.T) {
	out, _ := exec.Command("sh", "-c", "setsid sleep 60 >/dev/null 2>&1 & echo /proc/$!").Output()
	os.WriteFile("left", append(out, t.TempDir()...), 0o600)
	syscall.Kill(os.Getpid(), syscall.SIGINT)
	select {}
}`
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", fstest.MapFS{"go.mod": {Data: []byte("module m\n")}, "p_test.go": {Data: []byte(source)}}); err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), t.Output(), nil); err == nil {
		t.Error("an interrupted test passed")
	}
	left, err := os.ReadFile("left")
	paths := strings.Fields(string(left))
	if len(paths) != 2 {
		t.Fatalf("the test recorded %q (%v), want a process and a directory", left, err)
	}
	for _, path := range paths {
		if _, err := os.Stat(path); !os.IsNotExist(err) {
			t.Errorf("%s is left (%v)", path, err)
		}
	}
}
