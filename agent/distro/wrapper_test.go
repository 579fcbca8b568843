package distro

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestEngineCommand(t *testing.T) {
	for name, tc := range map[string]struct{ script, want string }{
		"exec":                {"exec /usr/bin/redis-server /etc/a.conf --port 7000", "/usr/bin/redis-server /etc/a.conf --port 7000"},
		"variables":           {"BIN=/opt/bin\nexport CONF=\"/etc/$2.conf\" # ours\n\"${BIN}/redis-server\" \"$CONF\" 2>&1", "/opt/bin/redis-server /etc/6380.conf"},
		"all arguments":       {"exec numactl -i all valkey-server \"$@\"", "valkey-server /etc/b.conf 6380"},
		"a default":           {"redis-sentinel ${FILE:-/etc/s.conf} \\\n  --port 1 &", "redis-sentinel /etc/s.conf --port 1"},
		"other mentions":      {"# redis-server /etc/old.conf\nredis-server --version\necho starting redis-server now\nredis-server $1", "redis-server /etc/b.conf"},
		"an unknown variable": {"redis-server $ELSEWHERE", "redis-server " + unresolved},
		"another program":     {"exec redis_exporter", ""},
	} {
		script := filepath.Join(t.TempDir(), "start.sh")
		errtest.Must(t, os.WriteFile(script, []byte("#!/bin/sh\n"+tc.script+"\n"), 0o700))
		for _, argv := range [][]string{{script}, {"/bin/bash", script}, {"/bin/sh", "-ec", tc.script, "sh"}} {
			argv = append(argv, "/etc/b.conf", "6380")
			want := tc.want
			if want == "" {
				want = strings.Join(argv, " ")
			}
			if got := strings.Join(engineCommand(argv), " "); got != want {
				t.Errorf("%s through %s: got %q, want %q", name, argv[0], got, want)
			}
		}
	}
}
