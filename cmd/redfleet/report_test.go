package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// private is part of every secret and all user data in the tests of report.
const private = "zqprivate"

// reportCommand returns the command with only the given environment, and so without the host's journalctl.
func reportCommand(t *testing.T, env []string, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	errtest.Must(t, err)
	cmd := exec.CommandContext(t.Context(), self, append([]string{"report"}, args...)...)
	cmd.Dir = t.TempDir()
	cmd.Env = append([]string{"PATH=" + cmd.Dir, "REDFLEET_AGENT_CONFIG=" + filepath.Join(cmd.Dir, "agent.toml")}, env...)
	return cmd
}

// reportFiles are the files of an archive, by their names below its directory.
type reportFiles map[string]string

// runReport runs cmd, checks that its archive is private and contains nothing private, and returns its files.
func runReport(t *testing.T, cmd *exec.Cmd, secrets ...string) reportFiles {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Args, cmd.Stderr = append(cmd.Args, "-o", "json"), &stderr
	data, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &stderr)
	}
	if cmd.Args[2] != "-" {
		name := filepath.Join(cmd.Dir, decoded[inspect.ReportResult](t, string(data)).Archive)
		if info, err := os.Stat(name); err != nil || info.Mode() != 0o600 {
			t.Fatalf("the archive is %v (%v)", info, err)
		}
		data, err = os.ReadFile(name)
		errtest.Must(t, err)
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(data))
	errtest.Must(t, err)
	files := reportFiles{}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		errtest.Must(t, err)
		text, err := io.ReadAll(archive)
		errtest.Must(t, err)
		_, name, _ := strings.Cut(header.Name, "/")
		if files[name] = string(text); strings.HasSuffix(name, ".json") {
			decoded[any](t, files[name])
		}
		for line := range strings.Lines(name + "\n" + files[name]) {
			if slices.ContainsFunc(append(secrets, private), func(s string) bool { return strings.Contains(line, s) }) {
				t.Errorf("%s reveals: %s", name, line)
			}
		}
	}
}

// want checks that a file whose name matches the pattern contains each text.
func (f reportFiles) want(t *testing.T, pattern string, texts ...string) {
	t.Helper()
	var all string
	for name, text := range f {
		if ok, _ := filepath.Match(pattern, name); ok {
			all += text
		}
	}
	for _, text := range texts {
		if !strings.Contains(all, text) {
			t.Errorf("%s lacks %q:\n%s", pattern, text, all[max(0, len(all)-4000):])
		}
	}
}

func writeAll(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		errtest.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
	}
}

const serverLine = "71:M 03 Jan 2027 06:00:00.000 # "

func TestReportOnANodeWithAnInvalidSpec(t *testing.T) {
	t.Parallel()
	s, host := newSite(t), t.TempDir()
	s.put(s.keys.Spec(), fleet.SpecRecord{Format: 1, Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{{
		Name: "main", Topology: "ring", Config: fleet.Directives{"requirepass": {private}, "maxmemory": {"2gb"}},
		Backup: fleet.BackupSpec{To: "s3://" + private + ":a/" + private + "@bucket/x?token=" + private}}}}})
	entry := func(program, message string) string {
		return fmt.Sprintf(`echo '{"__REALTIME_TIMESTAMP":"1798956000000000","_COMM":%q,"MESSAGE":%s}'`+"\n", program, message)
	}
	writeAll(t, host, map[string]string{
		"agent.toml":                     fmt.Sprintf("fleet = \"shop\"\nnode = \"n1\"\ndata_dir = %q\n", host),
		"redis-big-6380/redis.log":       strings.Repeat(serverLine+"DB saved on disk\n", 100_000) + serverLine + "User requested shutdown...\n",
		"redis-main-6379/not-a-log.conf": private,
		"journalctl": "#!/bin/sh\ncase $1 in\n--field=*) echo ssh.service; echo redfleet-redis@main-6379.service; echo redfleet-proxy.service ;;\n" +
			"--unit=redfleet-proxy.service) echo damaged >&2; exit 1 ;;\n*)\n" +
			entry("systemd", `"Main process exited, code=killed"`) + entry("redis-server", `"`+serverLine+`Server initialized"`) +
			entry("redis-server", `"`+private+`"`) + entry("redis-server", "[122,113,255]") + "esac\n",
	})
	errtest.Must(t, os.Symlink("not-a-log.conf", filepath.Join(host, "redis-main-6379/redis.log")))
	files := runReport(t, reportCommand(t, []string{"PATH=" + host, "REDFLEET_AGENT_CONFIG=" + host + "/agent.toml"}, "--consul", s.address))
	files.want(t, "spec.json", `"ring"`, `"2gb"`, "@bucket/x")
	files.want(t, "status.json", `"main"`)
	files.want(t, "logs/journal/redfleet-redis@main-6379.service.log", "2027-01-03T06:00:00.000Z Main process exited", "Server initialized")
	files.want(t, "contents.json", "exit status 1: damaged", `"what": "logs/redis-main-6379/redis.log"`, "the logs of other nodes")
	if log := files["logs/redis-big-6380/redis.log"]; len(log) > 512<<10 || !strings.HasPrefix(log, serverLine) || !strings.HasSuffix(log, "shutdown...\n") {
		t.Errorf("a large log is not cut to its last lines: %d bytes", len(log))
	}
	if _, found := files["logs/journal/ssh.service.log"]; found {
		t.Error("the archive has the journal of another service")
	}
}

func TestReportInAContainerWithoutConsul(t *testing.T) {
	t.Parallel()
	data, closed := t.TempDir(), httptest.NewServer(nil)
	closed.Close()
	writeAll(t, data, map[string]string{
		"agent.toml":                    fmt.Sprintf("fleet = \"shop\"\nsupervisor = \"container\"\ndata_dir = %q\n", data),
		"state/log/redis-shop-6379.log": serverLine + "Server initialized\n" + serverLine + private + "\n",
	})
	env := []string{"REDFLEET_DATA_DIR=" + data, "REDFLEET_FLEET=shop", "CONSUL_HTTP_ADDR=" + closed.URL}
	files := runReport(t, reportCommand(t, env, "-"))
	files.want(t, "logs/log/redis-shop-6379.log", "Server initialized")
	files.want(t, "versions.json", "redfleet ")
	files.want(t, "contents.json", "connection refused", "kubectl logs")

	cmd := reportCommand(t, env, "-", "--log", "-", "--log", file(t, "dump.rdb", private), "--log", "absent.log")
	cmd.Stdin = strings.NewReader(`time="now" level=info msg=started` + "\nredis-shop-6379: " + serverLine + private + "\n")
	files = runReport(t, cmd)
	files.want(t, "logs/added-1.log", "msg=started", "redis-shop-6379: "+serverLine+"[removed]")
	files.want(t, "contents.json", "no line that redfleet recognizes", "absent.log: no such file")
}

func TestReportEndsIfConsulAndALogHang(t *testing.T) {
	t.Parallel()
	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer hung.Close()
	r, w, err := os.Pipe()
	errtest.Must(t, err)
	defer r.Close()
	defer w.Close()
	cmd := reportCommand(t, nil, "--fleet", "shop", "--consul", hung.URL, "--log", "-")
	cmd.Stdin = r
	runReport(t, cmd).want(t, "contents.json", "the spec, status, events and operations", "could not be read within", "the journal")
}

func TestReportOverwritesNothing(t *testing.T) {
	t.Parallel()
	name := file(t, "report.tar.gz", "mine")
	newSite(t).run("report", name).want(t, exitOther, "", "already exists")
	if text, _ := os.ReadFile(name); string(text) != "mine" {
		t.Errorf("the file now has %q", text)
	}
}
