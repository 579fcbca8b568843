//go:build long

package apps

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

// lab is a fleet that `redfleet lab` runs. The applications use the proxy of its first node.
type lab struct {
	configuration
	t                    *testing.T
	binary, dir, network string
	// certificates is the directory with the client certificate, or empty without TLS.
	certificates string
}

func startLab(t *testing.T, binary, network string, c configuration) *lab {
	l := &lab{configuration: c, t: t, binary: binary, dir: filepath.Join(t.TempDir(), "lab"), network: network}
	t.Cleanup(func() {
		if out, err := exec.Command(binary, "lab", "down", "--dir", l.dir).CombinedOutput(); err != nil {
			t.Errorf("lab down: %v\n%s", err, out)
		}
	})
	output(t, binary, "lab", "up", "--dir", l.dir, "--net", strings.TrimSuffix(network, "."), "--proxy",
		"--topology", c.topology, fmt.Sprintf("--tls=%t", c.tls), "--down-after", "3s", "--timeout", "2m")
	if c.tls {
		l.certificates = filepath.Join(t.TempDir(), "certificates")
		l.run("tls", "issue", "main", "apps", "--wait", "--timeout", "2m", "--out", l.certificates)
	}
	return l
}

// run runs a redfleet command against the lab and returns its output.
func (l *lab) run(args ...string) string {
	l.t.Helper()
	return output(l.t, append([]string{"bash", "-c", `. "$0/env" && exec "$@"`, l.dir, l.binary}, args...)...)
}

func (l *lab) addUsers(users []aclUser) {
	path := filepath.Join(l.dir, "spec.toml")
	spec, err := os.ReadFile(path)
	must(l.t, err)
	for _, user := range users {
		spec = append(spec, user.spec()...)
	}
	must(l.t, os.WriteFile(path, spec, 0o600))
	l.run("apply", path, "--yes", "--wait", "--timeout", "2m")
}

// credentials runs a subcommand of `redfleet credentials` for a user. An empty name is the default user.
func (l *lab) credentials(subcommand, user string, flags ...string) string {
	l.t.Helper()
	if user != "" {
		flags = append(flags, "--user", user)
	}
	return l.run(append([]string{"credentials", subcommand, "main"}, flags...)...)
}

func (l *lab) endpoint(user string) endpoint {
	return endpoint{l.network + "11", "7379", user, l.credentials("show", user), l.certificates}
}

// awaitHealthy waits until `redfleet verify` passes.
func (l *lab) awaitHealthy() { l.run("verify", "--wait", "--timeout", "2m") }

// awaitOperations waits until the coordinator has finished all operations.
func (l *lab) awaitOperations() {
	finished := func() bool {
		time.Sleep(time.Second)
		var list struct{ Operations []json.RawMessage }
		must(l.t, json.Unmarshal([]byte(l.run("operations", "-o", "json")), &list))
		return len(list.Operations) == 0
	}
	if !eventually(patience, finished) {
		l.t.Fatalf("operations did not finish:\n%s", l.run("operations"))
	}
}

// master connects directly to the master that has the applications' keys.
func (l *lab) master() *goredis.Client {
	options := goredis.Options{Password: l.credentials("show", ""), MaxRetries: -1, DialerRetries: 1}
	if l.tls {
		file := func(name string) string { return filepath.Join(l.certificates, name) }
		certificate, err := tls.LoadX509KeyPair(file("cert.pem"), file("key.pem"))
		must(l.t, err)
		ca, err := os.ReadFile(file("ca.pem"))
		must(l.t, err)
		options.TLSConfig = &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
		options.TLSConfig.RootCAs.AppendCertsFromPEM(ca)
	}
	for _, server := range []string{"11:6379", "12:6379", "13:6379", "11:6380", "12:6380", "13:6380"} {
		options := options
		options.Addr = l.network + server
		client := goredis.NewClient(&options)
		l.t.Cleanup(func() { client.Close() })
		if client.Incr(l.t.Context(), markerKey).Err() == nil {
			return client
		}
	}
	l.t.Fatal("no server accepts writes")
	return nil
}

// movesMaster runs a command that has to move the master.
func (l *lab) movesMaster(args ...string) {
	before := l.master().Options().Addr
	l.run(args...)
	if l.master().Options().Addr == before {
		l.t.Fatalf("after redfleet %s the master is still %s", args[0], before)
	}
}

// reloadProxy reloads the applications' proxy as its systemd unit does.
func (l *lab) reloadProxy() {
	var status struct {
		Processes []struct {
			Name string
			PID  int
		}
	}
	must(l.t, json.Unmarshal([]byte(l.run("lab", "status", "-o", "json")), &status))
	for _, p := range status.Processes {
		if p.Name != "proxy-n1" || p.PID == 0 {
			continue
		}
		reloads := func() int {
			log, _ := os.ReadFile(filepath.Join(l.dir, "n1", "log", "proxy.log"))
			return bytes.Count(log, []byte("taken over"))
		}
		before := reloads()
		must(l.t, syscall.Kill(p.PID, syscall.SIGUSR2))
		if !eventually(patience, func() bool { return reloads() > before }) {
			l.t.Fatal("the proxy did not reload")
		}
		return
	}
	l.t.Fatal("the proxy is not running")
}

// output runs a command that has to succeed and returns its standard output.
func output(t *testing.T, command ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(command, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
