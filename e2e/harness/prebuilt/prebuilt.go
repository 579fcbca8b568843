// Package prebuilt provides the redfleet binary to tests.
package prebuilt

import (
	"fmt"
	"os"
	"os/exec"
)

// Install puts the binary at path. It copies the one that REDFLEET_BINARY names, which .ci/test/loopback sets, and builds
// one otherwise.
func Install(path string) error {
	cmd := exec.Command("go", "build", "-o", path, "github.com/redfleet/redfleet/cmd/redfleet")
	if binary := os.Getenv("REDFLEET_BINARY"); binary != "" {
		cmd = exec.Command("cp", binary, path) // a file that this process writes stays busy in concurrent forks (ETXTBSY)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}
