package stored

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/cmd/redfleet/cli"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// The first releases that stored these.
const (
	firstRelease  = "0.1.0"
	withBackups   = "0.2.0" // also saved plans, proxies, TLS and a spec per group
	withHosts     = "0.3.0" // also the operator
	withPositions = "0.4.0" // also in-sync records
)

// TestMain removes the variables that could direct a command to another fleet.
func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "REDFLEET_") || strings.HasPrefix(name, "CONSUL_") {
			_ = os.Unsetenv(name) // the name is valid
		}
	}
	m.Run()
}

// release holds the fixtures of one version.
type release struct {
	t       *testing.T
	version string
	// fixtures is the directory in testdata. dir has a copy of the fleet directory "shop", which `redfleet init` created.
	fixtures, dir string
	key           secret.Key
}

// eachRelease runs a test for the release first and every later one.
func eachRelease(t *testing.T, first string, test func(*testing.T, release)) {
	testdata := errtest.Value(filepath.Abs("testdata"))
	dirs, err := os.ReadDir(testdata)
	errtest.Must(t, err)
	if !slices.ContainsFunc(dirs, func(dir os.DirEntry) bool { return dir.Name() == first }) {
		t.Fatalf("there are no fixtures of %s", first)
	}
	for _, dir := range dirs {
		if r := (release{version: dir.Name()}); dir.IsDir() && r.since(first) {
			t.Run(r.version, func(t *testing.T) {
				r.t, r.fixtures = t, filepath.Join(testdata, r.version)
				r.dir = r.archive("directory").extract(t)
				r.key = errtest.Value(secret.LoadKey(r.keyFile()))
				test(t, r)
			})
		}
	}
}

func (r release) since(version string) bool {
	return slices.CompareFunc(strings.Split(r.version, "."), strings.Split(version, "."), func(a, b string) int {
		return errtest.Value(strconv.Atoi(a)) - errtest.Value(strconv.Atoi(b))
	}) >= 0
}

func (r release) path(name string) string { return filepath.Join(r.fixtures, name) }
func (r release) keyFile() string         { return filepath.Join(r.dir, "shop", "fleet.key") }

func (r release) archive(name string) archive {
	r.t.Helper()
	return readArchive(r.t, r.path(name+".txt"))
}

// records returns an archive of Consul's values by key.
func (r release) records(name string) map[string][]byte {
	r.t.Helper()
	values := map[string][]byte{}
	for name, f := range r.archive(name) {
		values[strings.TrimSuffix(name, ".value")] = f.content
	}
	return values
}

// consul serves the records until the test ends, and returns the flags with which a command reads them. No key is
// locked, as if all daemons were down.
func (r release) consul(values map[string][]byte) []string {
	r.t.Helper()
	server := devconsul.New(devconsul.Options{})
	web := httptest.NewServer(server.Handler())
	r.t.Cleanup(func() { server.Close(); web.Close() })
	for key, value := range values {
		reply := httptest.NewRecorder()
		server.Handler().ServeHTTP(reply, httptest.NewRequest(http.MethodPut, "/v1/kv/"+key, bytes.NewReader(value)))
		if reply.Code != http.StatusOK {
			r.t.Fatalf("writing %s: %s", key, reply.Body)
		}
	}
	return []string{"--consul", web.Listener.Addr().String(), "--fleet", "shop"}
}

// providePassword changes to a directory that has the password file that the spec names.
func (r release) providePassword() {
	redistest.Write(r.t, r.dir, "group.password", r.archive("keys")["keys/sessions.password"].content)
	r.t.Chdir(r.dir)
}

// run runs a command of today's redfleet that must succeed, and returns its standard output.
func (r release) run(flags []string, args ...string) []byte {
	r.t.Helper()
	var stdout, stderr bytes.Buffer
	if code := cli.Run(r.t.Context(), "", slices.Concat(args, flags), strings.NewReader(""), &stdout, &stderr); code != 0 {
		r.t.Fatalf("redfleet %s: exit code %d\n%s%s", strings.Join(args, " "), code, &stdout, &stderr)
	}
	return stdout.Bytes()
}

// checkKeys checks that a server has exactly the keys that capture wrote with these prefixes.
func checkKeys(t *testing.T, got map[string]string, prefixes ...string) {
	t.Helper()
	want := map[string]string{}
	for _, prefix := range prefixes {
		for i := 1; i <= 3; i++ {
			key := fmt.Sprintf("%s:%d", prefix, i)
			want[key] = "value of " + key
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("wrong keys (-want +got):\n%s", diff)
	}
}

// load starts Redis on the data files in dir, and returns its keys.
func load(t *testing.T, dir string, directives ...string) map[string]string {
	t.Helper()
	server, _ := redistest.Serve(t, dir, "", directives...)
	keys := map[string]string{}
	for _, key := range errtest.Value(server.Client.Keys(t.Context(), "*").Result()) {
		keys[key] = errtest.Value(server.Client.Get(t.Context(), key).Result())
	}
	return keys
}
