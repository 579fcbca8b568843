package machinetest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// PackageVariable is the environment variable for a prebuilt package. .ci/test/machines sets it.
const PackageVariable = "REDFLEET_DEB"

// packagePath is the package's path on a node.
const packagePath = "/root/redfleet.deb"

// Package returns the path in REDFLEET_DEB or, if that is unset, builds a package with `make deb`.
func Package(ctx context.Context, t testing.TB) string {
	t.Helper()
	if path := os.Getenv(PackageVariable); path != "" {
		return path
	}
	root := moduleRoot(t)
	var stdout, stderr strings.Builder
	build := exec.CommandContext(ctx, "make", "--no-print-directory", "-C", root, "deb")
	build.Stdout, build.Stderr = &stdout, &stderr
	if err := build.Run(); err != nil {
		t.Fatalf("make deb: %v\n%s%s", err, &stdout, &stderr)
	}
	lines := strings.Fields(stdout.String()) // the last one is the package
	path := filepath.Join(root, lines[len(lines)-1])
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("make deb names no package: %v\n%s", err, &stdout)
	}
	return path
}

// Binary extracts the package on the host and returns the path of its redfleet binary.
func Binary(ctx context.Context, t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.CommandContext(ctx, "dpkg-deb", "--extract", Package(ctx, t), dir).CombinedOutput(); err != nil {
		t.Fatalf("extracting the package: %v\n%s", err, out)
	}
	return filepath.Join(dir, "usr/bin/redfleet")
}

func moduleRoot(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	errtest.Must(t, err)
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			t.Fatal("there is no go.mod above the working directory")
		}
	}
}

// Install installs the package with dpkg on the given nodes, by default all.
func (f *Fleet) Install(ctx context.Context, t testing.TB, nodes ...*machine.Node) {
	t.Helper()
	if len(nodes) == 0 {
		nodes = f.Nodes
	}
	f.InstallPackage(ctx, t, Package(ctx, t), nodes)
}

// InstallPackage installs or upgrades to the package at path, and keeps the nodes' settings.
func (f *Fleet) InstallPackage(ctx context.Context, t testing.TB, path string, nodes []*machine.Node) {
	t.Helper()
	deb, err := os.ReadFile(path)
	errtest.Must(t, err)
	f.Each(t, nodes, func(n *machine.Node) error {
		if err := n.PutFile(ctx, packagePath, deb, 0o644); err != nil {
			return err
		}
		if _, err := Output(ctx, n, "dpkg", "--install", "--force-confold", packagePath); err != nil {
			return fmt.Errorf("installing the package: %w", err)
		}
		return nil
	})
}

// PutEngine installs an engine fetched by .ci/engines on each node, alongside the suite's.
func (f *Fleet) PutEngine(ctx context.Context, t testing.TB, name string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	errtest.Must(t, err)
	packed, err := exec.CommandContext(ctx, "tar", "-C", filepath.Join(cache, "redfleet", "engines"), "-c", name+"/bin", name+"/lib").Output()
	if err != nil {
		t.Fatalf("this test needs %s: .ci/engines --fetch %[1]s (%v)", name, err)
	}
	f.Each(t, f.Nodes, func(n *machine.Node) error {
		r, err := n.RunInput(ctx, bytes.NewReader(packed), "sh", "-ec", `mkdir -p "$0"; tar -C "$0" -x`, engine.DefaultDir)
		if err == nil && r.Code != 0 {
			err = fmt.Errorf("unpacking %s on %s: %s", name, n.Name, r.Stderr)
		}
		return err
	})
}
