package systemd

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestAgentRequiresTheMountOfEveryLink uses a chain of links that ends on a volume that is not mounted.
func TestAgentRequiresTheMountOfEveryLink(t *testing.T) {
	t.Parallel()
	root := realPath(t.TempDir())
	errtest.Must(t, errors.Join(os.Symlink("b", root+"/a"), os.Symlink(root+"/c 1%", root+"/b"), os.Symlink("loop", root+"/loop")))
	s := &Supervisor{options: Options{DataDir: root + "/a/data", StateDir: root + "/loop"}}
	want := strings.ReplaceAll(`"ROOT/a/data" "ROOT/b/data" "ROOT/c 1%%/data" "ROOT/loop"`, "ROOT", root)
	for _, first := range []bool{true, false} {
		changed, err := s.writeMountUnits(root)
		got, _ := os.ReadFile(root + "/redfleet-agent.service.d/" + dropInName)
		if err != nil || changed != first || !strings.Contains(string(got), want) {
			t.Errorf("changed %t, %v:\n%s", changed, err, got)
		}
	}
}
