package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

const testName = "localhost/redfleet:test"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// fakeBinaries returns directories for amd64 and arm64. Each file contains its architecture and name.
func fakeBinaries(t *testing.T, mode os.FileMode, modified time.Time) (dirs []string) {
	for _, arch := range []string{"amd64", "arm64"} {
		dir := filepath.Join(t.TempDir(), arch)
		for _, binary := range []string{"redfleet", "redfleet-operator"} {
			path := filepath.Join(dir, binary)
			err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(path, []byte(arch+" "+binary), mode),
				os.Chtimes(path, modified, modified))
			if err != nil {
				t.Fatal(err)
			}
		}
		dirs = append(dirs, dir)
	}
	return dirs
}

// untar returns the regular files of an archive.
func untar(t *testing.T, r io.Reader) map[string]string {
	found := map[string]string{}
	for archive := tar.NewReader(r); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return found
		}
		if must(header, err).ModTime.Unix() != 0 {
			t.Errorf("%s has the timestamp %v", header.Name, header.ModTime)
		}
		if header.Typeflag == tar.TypeReg {
			found[header.Name] = string(must(io.ReadAll(archive)))
		}
	}
}

func checkImage(t *testing.T, image v1.Image, arch string) {
	t.Helper()
	want := map[string]string{"redfleet": arch + " redfleet", "redfleet-operator": arch + " redfleet-operator"}
	if got := untar(t, mutate.Extract(image)); !maps.Equal(got, want) {
		t.Errorf("the files for %s are %q", arch, got)
	}
	c := must(image.ConfigFile())
	if c.Architecture != arch || !c.Created.IsZero() || c.Config.User != "999:999" ||
		!slices.Equal(c.Config.Entrypoint, []string{"/redfleet"}) {
		t.Errorf("the configuration for %s is %+v", arch, c)
	}
}

func TestArchiveHasAnImageForEachArchitecture(t *testing.T) {
	archive := must(pack(testName, fakeBinaries(t, 0o755, time.Now())))
	dir := t.TempDir()
	for path, data := range untar(t, bytes.NewReader(archive)) {
		path = filepath.Join(dir, path)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(data), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
	top := must(layout.ImageIndexFromPath(dir))
	if err := validate.Index(top); err != nil {
		t.Fatal(err)
	}
	named := must(top.IndexManifest()).Manifests
	if len(named) != 1 || named[0].Annotations["io.containerd.image.name"] != testName {
		t.Fatalf("index.json lists %+v", named)
	}
	index := must(top.ImageIndex(named[0].Digest))
	var platforms []string
	for _, m := range must(index.IndexManifest()).Manifests {
		platforms = append(platforms, m.Platform.String())
		checkImage(t, must(index.Image(m.Digest)), m.Platform.Architecture)
	}
	if !slices.Equal(platforms, []string{"linux/amd64", "linux/arm64"}) {
		t.Errorf("the platforms are %v", platforms)
	}
	// The format of docker save has only the first architecture.
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil }
	checkImage(t, must(tarball.Image(open, nil)), "amd64")
}

func TestArchiveIsReproducible(t *testing.T) {
	first := must(pack(testName, fakeBinaries(t, 0o755, time.Now())))
	second := must(pack(testName, fakeBinaries(t, 0o600, time.Now().Add(-time.Hour))))
	if !bytes.Equal(first, second) {
		t.Error("the archive depends on the directory, mode or timestamp of the binaries")
	}
}

func TestBadArgumentsAreRejected(t *testing.T) {
	dirs := fakeBinaries(t, 0o755, time.Now())
	for name, c := range map[string]struct {
		name string
		dirs []string
	}{
		"no tag":          {"localhost/redfleet", dirs},
		"no architecture": {testName, nil},
		"no binaries":     {testName, []string{t.TempDir()}},
	} {
		if _, err := pack(c.name, c.dirs); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
