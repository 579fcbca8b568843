// Package testmodule compiles counter, a small Redis module with a data type of its own, for the tests.
package testmodule

import (
	"context"
	_ "embed"
	"fmt"
	"os/exec"
	"strings"
)

// The source is embedded because the operator's tests, which are in another Go module, also use it.
//
//go:embed testdata/counter.c
var source string

// Build writes the module's shared library to path.
func Build(ctx context.Context, path string) error {
	cc := exec.CommandContext(ctx, "cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC",
		"-o", path, "-x", "c", "-")
	cc.Stdin = strings.NewReader(source)
	if out, err := cc.CombinedOutput(); err != nil {
		return fmt.Errorf("compiling the test module: %w\n%s", err, out)
	}
	return nil
}
