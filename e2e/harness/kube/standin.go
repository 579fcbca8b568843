package kube

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/e2e/harness/testmodule"
)

// standIn is an image with the layout of a stock image: the engine in /usr/local/bin, a shell, user 999 and /data.
type standIn struct {
	name    string
	engine  string   // a directory that .ci/engines has fetched; empty for no engine
	command string   // as JSON
	modules []string // names for testmodule.Build
}

// entry is a file, directory or link in a tar archive.
type entry struct {
	tar.Header
	data []byte
}

// archive holds entries by path.
type archive map[string]entry

// writeStandIns writes the image archives into the cluster's directory and returns their paths.
func (c *Cluster) writeStandIns(ctx context.Context) ([]string, error) {
	var paths []string
	for i, s := range []standIn{
		{"localhost/pause:1", "", `["sleep", "infinity"]`, nil},
		{"localhost/redis:7", "redis-7.4.7", `["redis-server"]`, nil},
		{"localhost/redis:8", "redis-8.8.0", `["redis-server"]`, []string{"counter", "empty"}},
		{"localhost/valkey:9", "valkey-9.1.0", `["valkey-server"]`, nil},
	} {
		path := c.path(fmt.Sprintf("image-%d.tar", i))
		if err := s.write(ctx, filepath.Join(c.cache, "engines"), path); err != nil {
			return nil, fmt.Errorf("building %s: %w", s.name, err)
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// write writes the image in the format of docker save.
func (s standIn) write(ctx context.Context, engines, path string) error {
	root := archive{
		"bin":  {Header: tar.Header{Typeflag: tar.TypeSymlink, Linkname: "usr/bin"}},
		"data": {Header: tar.Header{Typeflag: tar.TypeDir, Mode: 0o755, Uid: 999, Gid: 999}},
		"tmp":  {Header: tar.Header{Typeflag: tar.TypeDir, Mode: 0o1777}},
	}
	root.add("etc/passwd", []byte("root:x:0:0::/:/bin/sh\nredis:x:999:999::/data:/bin/sh\n"))
	root.add("etc/group", []byte("root:x:0:\nredis:x:999:\n"))
	for _, name := range s.modules {
		built, err := testmodule.Build(ctx, filepath.Dir(path), name)
		if err != nil {
			return err
		}
		if err := root.addProgram(ctx, "usr/local/lib/redis/modules/"+name+".so", built); err != nil {
			return err
		}
	}
	if s.engine != "" {
		if err := root.addEngine(ctx, filepath.Join(engines, s.engine, "bin")); err != nil {
			return err
		}
	}
	for _, name := range []string{"sh", "cat", "env", "ls", "rm", "sleep"} {
		if err := root.addProgram(ctx, "usr/bin/"+name, "/bin/"+name); err != nil {
			return err
		}
	}
	layer, err := root.bytes()
	if err != nil {
		return err
	}
	image := archive{}
	image.add("layer.tar", layer)
	image.add("manifest.json",
		fmt.Appendf(nil, `[{"Config": "config.json", "RepoTags": [%q], "Layers": ["layer.tar"]}]`, s.name))
	image.add("config.json", fmt.Appendf(nil, `{"os": "linux", "architecture": %q,
		"rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]},
		"config": {"Env": ["PATH=/usr/local/bin:/usr/bin"], "WorkingDir": "/data", "Cmd": %s}}`,
		runtime.GOARCH, sha256.Sum256(layer), s.command))
	data, err := image.bytes()
	return errors.Join(err, os.WriteFile(path, data, 0o600))
}

func (a archive) add(path string, data []byte) {
	a[path] = entry{tar.Header{Mode: 0o755, Size: int64(len(data))}, data}
}

func (a archive) addEngine(ctx context.Context, dir string) error {
	files, err := os.ReadDir(dir)
	for _, file := range files {
		engine, role, _ := strings.Cut(file.Name(), "-")
		if engine != "redis" && engine != "valkey" || role == "benchmark" {
			continue
		}
		path, source := "usr/local/bin/"+file.Name(), filepath.Join(dir, file.Name())
		if target, err := os.Readlink(source); err == nil {
			a[path] = entry{Header: tar.Header{Typeflag: tar.TypeSymlink, Linkname: target}}
		} else if err := a.addProgram(ctx, path, source); err != nil {
			return err
		}
	}
	return err
}

// library matches a library, or the dynamic loader, in the output of ldd.
var library = regexp.MustCompile(`(=> )?(/\S+) \(0x`)

// addProgram adds a binary of the host with its shared libraries.
func (a archive) addProgram(ctx context.Context, path, source string) error {
	out, err := exec.CommandContext(ctx, "ldd", source).Output()
	if err != nil {
		return fmt.Errorf("ldd %s: %w", source, err)
	}
	sources := map[string]string{path: source}
	for _, match := range library.FindAllStringSubmatch(string(out), -1) {
		if match[1] == "" {
			sources[match[2][1:]] = match[2]
		} else {
			sources["usr/lib/"+filepath.Base(match[2])] = match[2]
		}
	}
	for path, source := range sources {
		data, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		a.add(path, data)
	}
	return nil
}

func (a archive) bytes() ([]byte, error) {
	var buffer bytes.Buffer
	w := tar.NewWriter(&buffer)
	for _, path := range slices.Sorted(maps.Keys(a)) {
		e := a[path]
		e.Name = path
		if err := w.WriteHeader(&e.Header); err != nil {
			return nil, err
		}
		if _, err := w.Write(e.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return buffer.Bytes(), err
}
