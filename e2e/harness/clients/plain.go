package clients

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// newPython is a redis-py that supports the proxy's notifications. Debian's is too old.
const newPython = "redis-py-7"

// PlainNames returns the clients that BuildPlain supports.
func PlainNames() []string {
	names := Names()
	return slices.Insert(names, slices.Index(names, "redis-py")+1, newPython)
}

// FollowsRedirects reports whether a client follows the redirect from a stopping proxy.
func FollowsRedirects(client string) bool {
	return client == "go-redis" || client == "node-redis" || client == newPython
}

// BuildPlain is like Build, but the program does not use Sentinel and never retries a write. Its
// code comes from programs/plain. Use At to set its address.
func BuildPlain(ctx context.Context, root, dir, client, password string) (*Program, error) {
	p := &Program{dir: filepath.Join(dir, client), env: []string{"REDIS_PASSWORD=" + password}}
	library := client
	if client == newPython {
		path, err := command(ctx, root, ".ci/fetch/redis-py")
		if err != nil {
			return nil, err
		}
		library, p.env = "redis-py", append(p.env, "PYTHONPATH="+path)
	}
	k, found := kindOf(library)
	if !found {
		return nil, fmt.Errorf("there is no program for the client %s; there are %s", client, strings.Join(PlainNames(), ", "))
	}
	own := filepath.Join("plain", strings.Replace(k.source, library, client, 1))
	// Go rejects unused imports, so a Go file is the complete program.
	if filepath.Ext(k.file) == ".go" {
		k.source = own
	}
	code, err := os.ReadFile(filepath.Join(root, "e2e", "harness", "clients", "programs", own))
	if err != nil {
		return nil, err
	}
	return p, p.build(ctx, root, k, string(code))
}

// At returns a copy of p that connects to the proxy on the first host. Clients without
// notifications try the other hosts when the connection breaks.
func (p *Program) At(port int, hosts ...string) *Program {
	at := *p
	at.env = append(slices.Clone(p.env), "REDIS_HOSTS="+strings.Join(hosts, ","), "REDIS_PORT="+strconv.Itoa(port))
	return &at
}

// Sockets returns the program's open sockets, which reveal a silent reconnect by its library.
func (w *Writer) Sockets() []string {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", w.cmd.Process.Pid))
	var sockets []string
	for _, file := range files {
		if name, _ := os.Readlink(file); strings.HasPrefix(name, "socket:") {
			sockets = append(sockets, name)
		}
	}
	return sockets
}
