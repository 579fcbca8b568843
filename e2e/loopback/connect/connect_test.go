//go:build long

package connect

import (
	"bufio"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/connect"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// password has the characters that a URL must escape.
const password = `p@ss:w/rd?#%+&;=of-the-user-shop`

type lab struct {
	*fleettest.CLI
	t   *testing.T
	api string
}

func startLab(t *testing.T, flags ...string) lab {
	cli, api := fleettest.StartLab(t, new(fleettest.Nets).Take(t), flags...)
	cli.Env = append(cli.Env, "REDISCLI_AUTH=another-password", "VALKEYCLI_AUTH=another-password")
	return lab{cli, t, api}
}

func (l lab) addUser() {
	file := l.WriteFile("shop.pass", password+"\n")
	errtest.Must(l.t, os.Chmod(file, 0o600))
	user := fmt.Sprintf("[[group.user]]\nname = \"shop\"\npassword = { file = %q }\ncommands = [\"+get\", \"+acl|whoami\"]", file)
	l.Run("apply", l.AppendFile("spec.toml", user), "--yes", "--wait")
}

// prints checks that a command succeeds with want in its output.
func (l lab) prints(want string, args ...string) {
	l.t.Helper()
	if r := l.Try(args...); r.Code != 0 || !r.Contains(want) {
		l.t.Errorf("want %q, got %s", want, r)
	}
}

// TestCLIWithTLSLong runs the client against a TLS group that has a user.
//
//suite:ci
func TestCLIWithTLSLong(t *testing.T) {
	t.Parallel()
	l := startLab(t, "--tls")
	l.addUser()
	l.prints("OK", "cli", "main", "--", "set", "a", "-1")
	l.prints("-1", "cli", "--", "get", "a")
	l.prints("shop", "cli", "main", "--user", "shop", "acl", "whoami")
	l.prints("slave", "cli", "main", "--node", "n3", "role")
	l.prints("sentinel main", "cli", "main", "--sentinel", "--node", "n2", "role")
	l.Fails(`has no user "shob"`, "cli", "main", "--user", "shob")
	l.Fails("its servers are on n1, n2, n3", "cli", "main", "--node", "n9")
	l.Fails("unknown command", "cli", "main", "--", "-e", "nonsense")

	piped := l.Command(t.Context(), "cli", "main", "--", "-x", "set", "b")
	piped.Stdin = strings.NewReader("from stdin")
	fleettest.Exec(piped).Must(t)
	l.prints("from stdin", "cli", "main", "get", "b")

	nextToEngine := l.Command(t.Context(), "cli", "main", "ping")
	nextToEngine.Env = append(nextToEngine.Env, "PATH="+t.TempDir())
	if r := fleettest.Exec(nextToEngine); !r.Contains("PONG") {
		t.Errorf("with a client only next to the engine in agent.toml: %s", r)
	}
	without := l.Command(t.Context(), "cli", "main")
	without.Env = append(without.Env, "PATH="+t.TempDir(), "REDFLEET_AGENT_CONFIG="+filepath.Join(t.TempDir(), "agent.toml"))
	if r := fleettest.Exec(without); r.Code != admin.ExitFailed || !r.Contains("apt install") {
		t.Errorf("without a client: %s", r)
	}
	l.checkRunningClient()

	var conn connect.Connection
	if l.JSON(&conn, "url"); !strings.HasPrefix(conn.URL, "rediss://") || strings.TrimSpace(conn.CA) != l.Run("tls", "ca") {
		t.Errorf("url: %+v", conn)
	}
}

// checkRunningClient checks that neither password nor key is in the client's arguments or in a file, and that the
// client receives signals.
func (l lab) checkRunningClient() {
	t, tmp := l.t, l.t.TempDir()
	cmd := l.Command(t.Context(), "cli", "main", "subscribe", "news")
	cmd.Env = append(cmd.Env, "TMPDIR="+tmp, "HOME="+tmp)
	out, err := cmd.StdoutPipe()
	errtest.Must(t, err)
	errtest.Must(t, cmd.Start())
	if line, err := bufio.NewReader(out).ReadString('\n'); !strings.Contains(line, "subscribe") {
		t.Errorf("the client printed %q: %v", line, err)
	}
	proc := fmt.Sprint("/proc/", cmd.Process.Pid)
	args := strings.Split(fleettest.ReadFile(t, proc+"/cmdline"), "\x00")
	if text := strings.Join(args, " "); strings.Contains(text, l.Run("credentials", "show", "main")) || !strings.Contains(text, "--key") {
		t.Errorf("the client's arguments are %q", args)
	}
	for i, arg := range args {
		if arg != "--key" {
			continue
		}
		if target, err := os.Readlink(proc + "/fd/" + filepath.Base(args[i+1])); !strings.HasPrefix(target, "pipe:") {
			t.Errorf("the key is in %s, which is %s: %v", args[i+1], target, err)
		}
	}
	errtest.Must(t, cmd.Process.Signal(syscall.SIGINT))
	if err := cmd.Wait(); err == nil {
		t.Error("the interrupted client reports success")
	}
	if left, _ := os.ReadDir(tmp); len(left) > 0 {
		t.Errorf("files are left: %v", left)
	}
}

// TestCLIInAClusterLong checks that the client follows redirections, also with TLS, and that the note on shards is right.
func TestCLIInAClusterLong(t *testing.T) {
	t.Parallel()
	l := startLab(t, "--topology", "cluster", "--tls")
	keys := l.Command(t.Context(), "cli", "main")
	keys.Stdin = strings.NewReader("set a 1\nset b 2\nset c 3\n") // one key in each shard
	if out := fleettest.Exec(keys).Must(t); strings.Count(out, "OK") != 3 || !strings.Contains(out, "Redirected") {
		t.Errorf("the client printed:\n%s", out)
	}
	l.prints("1", "cli", "main", "get", "a")
	note := l.Try("cli", "main", "dbsize").Stderr
	_, advice, _ := strings.Cut(note, "on all masters: redfleet ")
	if !strings.Contains(note, "connects to shard 1 (") || strings.Count(l.Try(strings.Fields(advice)...).Stdout, ": 1\n") != 3 {
		t.Errorf("the note does not name the shard, or its command does not reach all masters:\n%s", note)
	}
	l.Fails("has no sentinels", "cli", "main", "--sentinel")
	l.prints(`"via": "cluster"`, "url", "-o", "json")
}

// TestURLLong checks that the printed URL works before and after a failover, and that the API reveals no password.
func TestURLLong(t *testing.T) {
	t.Parallel()
	l := startLab(t)
	l.prints("does not survive a failover", "url", "main")
	l.Run("lab", "up", "--proxy", "--dir", l.WorkDir)
	l.addUser()
	works := func(address, want string, command ...string) {
		t.Helper()
		r := fleettest.Exec(exec.CommandContext(t.Context(), "redis-cli", append([]string{"--no-auth-warning", "-u", address}, command...)...))
		if strings.TrimSpace(r.Stdout) != want {
			t.Errorf("want %q, got %s", want, r)
		}
	}
	address := l.Run("url", "main", "--with-password")
	works(address, "OK", "set", "a", "1")
	works(l.Run("url", "--user", "shop", "--with-password", "--via", "master"), "shop", "acl", "whoami")
	l.Run("failover", "main", "--yes")
	works(address, "2", "incr", "a")
	l.prints("3", "cli", "main", "incr", "a")

	if u, err := url.Parse(l.Run("url", "main")); err != nil || u.User != nil || u.Port() != "7379" {
		t.Errorf("the default URL is %v: %v", u, err)
	}
	l.Fails("use one of: proxy, proxy-dns, dns, master", "url", "main", "--via", "virtual")
	body, err := fleettest.Get(l.api + "v1/url?group=main&user=shop")
	if err != nil || !strings.Contains(body, `"redis://shop@`) || strings.Contains(body, "of-the-user") {
		t.Errorf("the API responded with %s: %v", body, err)
	}
	if body, err := fleettest.Get(l.api + "v1/url?group=main&with-password=true"); err == nil {
		t.Errorf("the API accepts with-password: %s", body)
	}

	for _, node := range []string{"n1", "n2", "n3"} {
		l.Run("lab", "kill", node)
	}
	l.Fails("cannot determine the master", "cli", "main", "ping")
}

// TestCLIWithBothProtocolsLong checks that the client uses a server's TLS port, and plaintext for a sentinel.
func TestCLIWithBothProtocolsLong(t *testing.T) {
	t.Parallel()
	l := startLab(t)
	spec := fleettest.ReadFile(t, filepath.Join(l.WorkDir, "spec.toml"))
	l.Run("apply", l.WriteFile("spec.toml", strings.Replace(spec, "[[group]]", "[[group]]\ntls = \"both\"", 1)), "--yes", "--wait")
	l.prints(":6879 ", "cli", "main", "client", "info")
	l.prints("PONG", "cli", "main", "--sentinel", "ping")
}
