package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestVersionsRise checks that each commit raises the version before, at and after a tag, even
// within one second, as after a rebase.
func TestVersionsRise(t *testing.T) {
	dir := t.TempDir()
	script, err := os.ReadFile("version.sh")
	errtest.Must(t, err)
	errtest.Must(t, os.Mkdir(filepath.Join(dir, "packaging"), 0o755))
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "packaging/version.sh"), script, 0o755))
	source := fstest.MapFS{"internal/version/version.go": {Data: []byte("package version\n\nconst Latest = \"0.2.0\"\n")}}
	errtest.Must(t, os.CopyFS(dir, source))
	git := func(date string, args ...string) {
		command(t, dir, []string{"GIT_COMMITTER_DATE=" + date, "GIT_AUTHOR_DATE=" + date},
			append([]string{"git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "init.defaultBranch=main"}, args...)...)
	}
	version := func() string {
		return strings.TrimSpace(command(t, dir, []string{"VERSION="}, "packaging/version.sh"))
	}
	commit := func(date string) { git(date, "commit", "--quiet", "--allow-empty", "--message=x") }
	git("", "init", "--quiet")
	git("", "add", ".")
	var versions []string
	for _, date := range []string{"2026-03-01T23:59:59+0200", "2026-03-01T23:59:59+0200", "2026-03-01T22:00:00+0000", "2026-10-01T00:00:00Z"} {
		commit(date)
		versions = append(versions, version())
	}
	git("", "tag", "v0.3.0")
	versions = append(versions, version())
	commit("2026-10-02T00:00:00Z")
	versions = append(versions, version())
	git("", "tag", "v0.3.1")
	versions = append(versions, version())
	if versions[4] != "0.3.0" || versions[6] != "0.3.1" || !strings.HasPrefix(versions[0], "0.2.0+git20260301215959.1.") {
		t.Errorf("the versions are %q", versions)
	}
	// The packages of both releases were built without a tag, as 0.1~git….
	versions = append([]string{"0.1~git20261228000000.9999.9ca68cbf", "0.1.0", "0.2.0"}, versions...)
	for i := range versions[1:] {
		if err := exec.Command("dpkg", "--compare-versions", versions[i], "lt", versions[i+1]).Run(); err != nil {
			t.Errorf("%s does not sort before %s", versions[i], versions[i+1])
		}
	}
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "new"), nil, 0o644))
	if got := version(); !strings.HasPrefix(got, "0.3.1+git") || !strings.HasSuffix(got, ".modified") {
		t.Errorf("with a file that is not committed the version is %s", got)
	}
}

// TestNeedrestartLeavesInstancesAlone checks that needrestart skips only redfleet's servers,
// sentinels, proxy, virtual address and maintenance command (hazard M1). The Perl script
// evaluates the file as needrestart does.
func TestNeedrestartLeavesInstancesAlone(t *testing.T) {
	const ask = `our %nrconf; { local (@ARGV, $/) = shift; eval <>; die $@ if $@; }
for my $service (@ARGV) {
	my $answer = 1;
	for my $re (keys %{$nrconf{override_rc}}) { $answer = $nrconf{override_rc}->{$re} if $service =~ /$re/; }
	print "$service $answer\n";
}`
	want := ""
	args := []string{"perl", "-e", ask, "needrestart.conf"}
	for _, service := range []struct {
		name    string
		restart int
	}{
		{"redfleet-redis@main-6379.service", 0}, {"redfleet-sentinel@main-26379.service", 0},
		{"redfleet-proxy.service", 0}, {"redfleet-address.service", 0}, {"redfleet-maintain.service", 0},
		{"redfleet-agent.service", 1}, {"redfleet-coordinator.service", 1}, {"redis-server.service", 1},
	} {
		args = append(args, service.name)
		want += fmt.Sprintf("%s %d\n", service.name, service.restart)
	}
	if got := command(t, ".", nil, args...); got != want {
		t.Errorf("needrestart would do\n%s\nwant\n%s", got, want)
	}
}

// command runs argv and returns its output, or fails the test.
func command(t *testing.T, dir string, env []string, argv ...string) string {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(argv, " "), err, out)
	}
	return string(out)
}

func TestUpgradeFromBefore060IsRefused(t *testing.T) {
	t.Parallel()
	for installed, refused := range map[string]bool{
		"0.1~git20261228000000.9999.9ca68cbf": true, "0.4.0+git20270105000000.2800.95632d2c": true, "0.5.0": true,
		"0.5.0+git20270107000000.3100.750db84f": false, "0.6.0": false, "0.10.0": false, "1.0.0": false,
	} {
		bin := t.TempDir()
		errtest.Must(t, os.WriteFile(bin+"/version", []byte("echo redfleet "+installed+" go1.26"), 0o600))
		errtest.Must(t, os.Symlink("/bin/sh", bin+"/redfleet")) // "redfleet version" runs that file
		for manager, args := range map[string][]string{"dpkg": {"upgrade", installed + "-1"}, "rpm": {"2"}} {
			script := exec.CommandContext(t.Context(), errtest.Value(filepath.Abs("scripts/preinst")), args...)
			script.Dir, script.Env = bin, []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
			out, err := script.CombinedOutput()
			if named := strings.Contains(string(out), "has version "+installed); named != refused || (err != nil) != refused {
				t.Errorf("%s, %s: got %v: %s", manager, installed, err, out)
			}
		}
	}
}
