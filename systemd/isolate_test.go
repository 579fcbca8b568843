package systemd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestDropInHidesOtherInstances(t *testing.T) {
	t.Parallel()
	root := realPath(t.TempDir())
	data, link, disk := root+"/da:ta", root+"/link", root+"/disk"
	errtest.Must(t, errors.Join(os.Mkdir(data, 0o700), os.Mkdir(disk, 0o700), os.Symlink(data, link), os.Symlink(disk, data+"/redis-main-1")))
	s := &Supervisor{options: Options{DataDir: link, RedisServer: "/usr/bin/redis-server", ValkeyServer: link + "/valkey/bin/valkey-server"}}
	got, err := s.dropIn(fleet.Unit{Name: "redis-main-1", Dir: link + "/redis-main-1", Argv: []string{"/s"}})
	want := strings.ReplaceAll(`TemporaryFileSystem="ROOT/da\\:ta:ro"
BindPaths="-ROOT/da:ta/redis-main-1"
BindPaths="-ROOT/disk"
BindReadOnlyPaths="-ROOT/da:ta/valkey"
ExecStartPre=
ExecStartPre=+/usr/bin/nsenter --mount=/proc/1/ns/mnt /usr/bin/redfleet fence redis-main-1
`, "ROOT", root)
	if err != nil || !strings.Contains(got, want) {
		t.Errorf("%v:\n%s\nlacks\n%s", err, got, want)
	}
}

// TestIsolateDropIns checks that an older drop-in keeps its lines and is extended only once.
func TestIsolateDropIns(t *testing.T) {
	t.Parallel()
	const old = "[Service]\nExecStart=/opt/redis-server\n"
	const added = `TemporaryFileSystem="/no/data:ro"
BindPaths="-/no/data/sentinel-my-group-26379"
[Unit]
RequiresMountsFor="/no/data" "/no/data/sentinel-my-group-26379"
[Service]
`
	root := t.TempDir()
	path := filepath.Join(root, "redfleet-sentinel@my-group-26379.service.d", dropInName)
	errtest.Must(t, errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(old), 0o600)))
	s := &Supervisor{options: Options{DataDir: "/no/data"}}
	for _, changes := range []int{1, 0} {
		changed, err := s.isolateDropIns(root)
		got, _ := os.ReadFile(path)
		if err != nil || len(changed) != changes || string(got) != old+added {
			t.Errorf("changed %v, %v:\n%s", changed, err, got)
		}
	}
}
