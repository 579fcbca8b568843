package distro

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestModulesAfterTheMove(t *testing.T) {
	installed, elsewhere := t.TempDir(), t.TempDir()
	for _, dir := range []string{installed, elsewhere} {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, "bloom.so"), []byte(strings.Repeat("x", len(dir)+strings.Compare(dir, installed))), 0o700))
	}
	for line, want := range map[string]string{
		installed + "/bloom.so SIZE 4":    "bloom SIZE 4",
		elsewhere + "/bloom.so":           "copy the first to the node's modules_dir",
		elsewhere + "/other.so":           "put other.so in " + installed,
		installed + "/bloom.so FILE /etc": "cannot contain a path",
	} {
		modules, refused := surveyor{ModulesDir: installed}.modules(settings{lines: parsed(t, "loadmodule "+line)})
		if got := append(modules, refused...); len(got) != 1 || !strings.HasSuffix(got[0], want) && !strings.Contains(strings.Join(refused, ""), want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
