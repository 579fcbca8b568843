//go:build long

package page

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const goProgram = `package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"
)

var _, _, _ = errors.Join, tls.Dial, x509.NewCertPool // only some code needs them

func run(password string) error {
%s
	for _, key := range []string{"a", "b", "c"} {
		if err := client.Set(context.Background(), key, 1, 0).Err(); err != nil {
			return err
		}
	}
	fmt.Println(client.Do(context.Background(), "acl", "whoami").Val())
	return nil
}

func main() {
	if err := run(os.Getenv("PASSWORD")); err != nil {
		panic(err)
	}
}
`

const nodeProgram = `const password = process.env.PASSWORD;
%s
for (const key of "abc") await client.set(key, 1);
console.log(await client.acl("whoami"));
process.exit();
`

const pythonProgram = `import os
password = os.environ["PASSWORD"]
%s
for key in "abc": client.set(key, 1)
print(client.acl_whoami())
`

// shellProgram answers the prompt of --askpass.
const shellProgram = `cli() {
%s "$@"
}
for key in a b c; do echo "$PASSWORD" | cli set $key 1 | grep -q OK || exit 1; done
echo "$PASSWORD" | cli acl whoami
`

// runSnippets runs the code that the Connect view shows for a user, with each client and address, in the directory
// main-USER, which has any certificates. Each program writes a key in every shard, and prints its user.
func (s *site) runSnippets(user, password string, vias ...string) {
	s.t.Helper()
	dir := filepath.Join(s.WorkDir, "main-"+user)
	errtest.Must(s.t, os.MkdirAll(dir, 0o700))
	root, err := filepath.Abs("../../..")
	errtest.Must(s.t, err)
	modules := fleettest.Exec(exec.CommandContext(s.t.Context(), filepath.Join(root, ".ci/fetch/node-clients"))).Must(s.t)
	errtest.Must(s.t, os.Symlink(strings.TrimSpace(modules), filepath.Join(dir, "node_modules")))
	for _, name := range []string{"go.mod", "go.sum"} {
		errtest.Must(s.t, os.Symlink(filepath.Join(root, "e2e/harness/clients/gomod", name), filepath.Join(dir, name)))
	}
	for _, c := range []struct{ client, program, file, run string }{
		{"redis-cli", shellProgram, "main.sh", "bash"},
		{"go-redis", goProgram, "main.go", "go run"},
		{"ioredis", nodeProgram, "main.mjs", "node"},
		{"redis-py", pythonProgram, "main.py", "/usr/bin/python3"},
	} {
		for _, via := range vias {
			for _, choice := range [][2]string{{"user", user}, {"client", c.client}, {"via", via}} {
				button := fmt.Sprintf("[data-%s=%q]", choice[0], choice[1])
				s.Click(button)
				s.Await(pagetest.Has(button + `[aria-pressed="true"]`))
			}
			program, want := c.program, user
			if c.client == "redis-cli" && via == "sentinel" { // this code prints the master's address
				program, want = `echo "$PASSWORD" | %s`, s.group("main").Master.Addr.Host
			}
			code := fmt.Sprintf(program, s.Text(`[data-text="code"] pre`))
			errtest.Must(s.t, os.WriteFile(filepath.Join(dir, c.file), []byte(code), 0o600))
			args := append(strings.Fields(c.run), c.file)
			cmd := exec.CommandContext(s.t.Context(), args[0], args[1:]...)
			cmd.Dir, cmd.Env = dir, append(os.Environ(), "PASSWORD="+password)
			if r := fleettest.Exec(cmd); r.Code != 0 || !strings.Contains(r.Stdout, want) {
				s.t.Errorf("%s via %s: %s\n%s", c.client, via, r, code)
			}
		}
	}
}
