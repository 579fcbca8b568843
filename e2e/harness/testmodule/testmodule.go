// Package testmodule compiles the Redis modules of the tests: counter, which has a data type, empty, and
// redisbloom, which replicates its errors.
package testmodule

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"os/exec"
	"path/filepath"
)

// The sources are embedded because the operator's tests, which are in another Go module, also use them.
//
//go:embed testdata/*.c
var sources embed.FS

// Build compiles the named module into dir, and returns the path of its shared library.
func Build(ctx context.Context, dir, name string) (string, error) {
	source, err := sources.ReadFile("testdata/" + name + ".c")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, name+".so")
	cc := exec.CommandContext(ctx, "cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC",
		"-o", path, "-x", "c", "-")
	cc.Stdin = bytes.NewReader(source)
	if out, err := cc.CombinedOutput(); err != nil {
		return "", fmt.Errorf("compiling the test module %s: %w\n%s", name, err, out)
	}
	return path, nil
}
