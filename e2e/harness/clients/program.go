package clients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// kind describes how to build and run a client's program.
type kind struct {
	client string
	source string // in programs/
	file   string // name in the build directory
	build  []string
	run    []string
}

var (
	// The flags match `make build`, so that the standard library is compiled only once.
	goBuild = []string{"env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-o", "program", "."}
	built   = []string{"./program"}
)

func kinds() []kind {
	return []kind{
		{"go-redis", "go-redis.go.txt", "main.go", goBuild, built},
		{"rueidis", "rueidis.go.txt", "main.go", goBuild, built},
		// Debian's packages need Debian's Python.
		{"redis-py", "redis-py.py", "main.py", nil, []string{"/usr/bin/python3", "main.py"}},
		{"ioredis", "ioredis.mjs", "main.mjs", nil, []string{"node", "main.mjs"}},
		{"node-redis", "node-redis.mjs", "main.mjs", nil, []string{"node", "main.mjs"}},
		{"phpredis", "phpredis.php", "main.php", nil, []string{"php", "main.php"}},
		{"redis-rb", "redis-rb.rb", "main.rb", nil, []string{"/usr/bin/ruby", "main.rb"}},
		{"hiredis", "hiredis.c", "main.c", []string{"gcc", "-Wall", "-Wextra", "-Werror", "-o", "program", "main.c", "-lhiredis"}, built},
	}
}

// Names returns the clients that have a program, in the guide's order.
func Names() []string {
	var names []string
	for _, k := range kinds() {
		names = append(names, k.client)
	}
	return names
}

func kindOf(client string) (kind, bool) {
	for _, k := range kinds() {
		if k.client == client {
			return k, true
		}
	}
	return kind{}, false
}

// Program is a client's program, ready to run.
type Program struct {
	dir string
	run []string
	env []string
}

// Build builds a client's program in a subdirectory of dir. root is the repository root.
func Build(ctx context.Context, root, dir, client string, site Site) (*Program, error) {
	k, found := kindOf(client)
	if !found {
		return nil, fmt.Errorf("there is no program for the client %s; there are %s", client, strings.Join(Names(), ", "))
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "guides", "clients.md"))
	if err != nil {
		return nil, err
	}
	code, err := snippet(string(page), client, site)
	if err != nil {
		return nil, err
	}
	p := &Program{dir: filepath.Join(dir, client), env: []string{"REDIS_PASSWORD=" + site.Password}}
	return p, p.build(ctx, root, k, code)
}

// build replaces SNIPPET in the program's source with code and builds the result.
func (p *Program) build(ctx context.Context, root string, k kind, code string) error {
	p.run = k.run
	here := filepath.Join(root, "e2e", "harness", "clients")
	source, err := os.ReadFile(filepath.Join(here, "programs", k.source))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return err
	}
	text := strings.Replace(string(source), "SNIPPET", code, 1)
	if err := os.WriteFile(filepath.Join(p.dir, k.file), []byte(text), 0o600); err != nil {
		return err
	}
	switch filepath.Ext(k.file) {
	case ".go":
		for _, name := range []string{"go.mod", "go.sum"} {
			if err := os.Symlink(filepath.Join(here, "gomod", name), filepath.Join(p.dir, name)); err != nil {
				return err
			}
		}
	case ".mjs":
		modules, err := command(ctx, root, ".ci/fetch/node-clients")
		if err != nil {
			return err
		}
		if err := os.Symlink(modules, filepath.Join(p.dir, "node_modules")); err != nil {
			return err
		}
	}
	if k.build == nil {
		return nil
	}
	_, err = command(ctx, p.dir, k.build...)
	return err
}

func command(ctx context.Context, dir string, words ...string) (string, error) {
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// Writer is a running Program.
type Writer struct {
	cmd     *exec.Cmd
	log     string
	input   io.WriteCloser
	replies *bufio.Scanner
}

// Start starts the program, which runs until Close is called or its parent exits.
func (p *Program) Start() (*Writer, error) {
	cmd := exec.Command(p.run[0], p.run[1:]...)
	cmd.Dir, cmd.Env = p.dir, append(os.Environ(), p.env...)
	log, err := os.Create(filepath.Join(p.dir, "log"))
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	cmd.Stderr = log
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &Writer{cmd: cmd, log: log.Name(), input: input, replies: bufio.NewScanner(output)}, cmd.Start()
}

// Refused is an error returned by the client library.
type Refused string

func (r Refused) Error() string { return string(r) }

// Append appends value to the list at key. It returns a Refused if the client library failed, and
// another error if the program has exited.
func (w *Writer) Append(key string, value int) error {
	_, _ = fmt.Fprintln(w.input, key, value) // Scan detects an exited program
	if !w.replies.Scan() {
		logged, _ := os.ReadFile(w.log)
		return fmt.Errorf("%s ended: %s", strings.Join(w.cmd.Args, " "), logged)
	}
	answer := w.replies.Text()
	if refusal, is := strings.CutPrefix(answer, "error "); is {
		return Refused(refusal)
	}
	if answer != "ok" {
		return fmt.Errorf("%s answered %q", w.cmd.Args[0], answer)
	}
	return nil
}

// Close kills the program, even during a write.
func (w *Writer) Close() error {
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait() // only reports the kill
	return nil
}
