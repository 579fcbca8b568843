package machine

import (
	"context"
	"fmt"
	"os"
	"strings"
)

// addEngines adds the engines that debootstrap cannot install. It uses the image's apt, which can
// mix suites and rejects conflicts.
func addEngines(ctx context.Context, dir string, r recipe) error {
	from, packages, err := r.added()
	if err != nil || from == "" {
		return err
	}
	mirror, err := mirror(os.DirFS("/etc/apt"), r.suite)
	if err != nil {
		return err
	}
	mode := "install"
	if r.engines == NoEngines {
		mode = "download"
	}
	argv := append([]string{"chroot", dir, "/bin/sh", "-s", mode, mirror, from}, packages...)
	if err := Isolated(ctx, strings.NewReader(enginesScript), argv...); err != nil {
		return fmt.Errorf("packages of %s for %s: %w", from, r.suite, err)
	}
	return nil
}
