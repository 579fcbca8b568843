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

// newPython is a redis-py that hears a proxy's notifications, which Debian's is too old for.
const newPython = "redis-py-7"

// PlainNames are the clients that have a program for one address.
func PlainNames() []string {
	names := Names()
	return slices.Insert(names, slices.Index(names, "redis-py")+1, newPython)
}

// Hears tells whether a client goes where a proxy that ends sends it.
func Hears(client string) bool {
	return client == "go-redis" || client == "node-redis" || client == newPython
}

// BuildPlain is Build for a program that knows no Sentinel and tries each write once. Its code
// is in programs/plain, and not in the page. At tells it where to write.
func BuildPlain(ctx context.Context, root, dir, client, password string) (*Program, error) {
	p := &Program{dir: filepath.Join(dir, client), env: []string{"REDIS_PASSWORD=" + password}}
	library := client
	if client == newPython {
		path, err := command(ctx, root, ".ci/redis-py")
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
	// Go has no imports to spare, so there the file is the whole program.
	if filepath.Ext(k.file) == ".go" {
		k.source = own
	}
	code, err := os.ReadFile(filepath.Join(root, "e2e", "clients", "programs", own))
	if err != nil {
		return nil, err
	}
	return p, p.build(ctx, root, k, string(code))
}

// At is the program for the first of these proxies. A client that does not hear of a move goes to
// the others when its connection breaks.
func (p *Program) At(port int, hosts ...string) *Program {
	at := *p
	at.env = append(slices.Clone(p.env), "REDIS_HOSTS="+strings.Join(hosts, ","), "REDIS_PORT="+strconv.Itoa(port))
	return &at
}

// Sockets names those that the program has open. They show a connection that its library
// made anew without a word.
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
