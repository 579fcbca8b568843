package deploy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/sshclient"
)

const (
	envFile = "env"
	// DirVariable names the fleet directory in the environment of other commands.
	DirVariable = "REDFLEET_DIR"
	// directTimeout is how long a route tries to reach Consul without SSH.
	directTimeout = time.Second
)

// consulFunction is the part of the file env that lets Consul's own command line survive the loss of a server. Its
// arguments are the value of CONSUL_HTTP_ADDR and the list of servers.
const consulFunction = `
# Consul accepts only one address, so send its cluster-wide commands to the first server that responds. A server without
# a leader responds last.
command -v consul >/dev/null || return 0
consul() (
	case "$*" in
	snapshot\ save* | snapshot\ restore* | kv* | operator* | members* | force-leave* | acl\ token* | acl\ policy*)
		if [ "${CONSUL_HTTP_ADDR:-}" = %s ]; then
			server=$(sh -c 'unset CONSUL_HTTP_TOKEN CONSUL_HTTP_TOKEN_FILE
				for server; do
					export CONSUL_HTTP_ADDR=https://$server
					{ consul catalog nodes || consul catalog datacenters; } >/dev/null && echo "$CONSUL_HTTP_ADDR" &
				done' sh %s 2>/dev/null | head -n 1)
			CONSUL_HTTP_ADDR=${server:-$CONSUL_HTTP_ADDR}
		fi
		;;
	esac
	command consul "$@"
)
`

// writeEnvironment writes a shell script that points other commands at the fleet. In bash and zsh, it follows the
// directory to another path.
func (d *directory) writeEnvironment() error {
	access := d.consulAccess()
	access.Address = ""
	if d.managesConsul() {
		access.Address, access.ServerName = "https://"+d.consulAPIs()[0], consulServerName
	}
	if access.TokenFile != "" {
		access.TokenFile = d.TokenFile(policy.RoleOperator)
	}
	dir, err := filepath.Abs(d.Dir)
	text := fmt.Sprintf(`# Written by redfleet deploy. Load it with: . %s
export %s="$(CDPATH= cd -- "$(dirname -- "${BASH_SOURCE:-$0}")" && pwd)"
[ -e "$%[2]s/env" ] && [ -e "$%[2]s/hosts.toml" ] || %[2]s=%s
`, escape.Shell(d.path(envFile)), DirVariable, shellQuote(dir))
	for _, v := range [][2]string{{"REDFLEET_FLEET", d.Fleet}, {"CONSUL_HTTP_ADDR", access.Address}, {"CONSUL_TLS_SERVER_NAME", access.ServerName}} {
		if v[1] != "" {
			text += "export " + v[0] + "=" + shellQuote(v[1]) + "\n"
		}
	}
	for _, v := range [][2]string{{"REDFLEET_KEY_FILE", d.KeyFile()}, {"CONSUL_HTTP_TOKEN_FILE", access.TokenFile},
		{"CONSUL_CACERT", access.CAFile}, {"CONSUL_CLIENT_CERT", access.CertFile}, {"CONSUL_CLIENT_KEY", access.KeyFile}} {
		path, _ := filepath.Abs(v[1]) // fails only if it failed for dir
		if below, inside := strings.CutPrefix(path, dir+"/"); inside {
			text += fmt.Sprintf("export %s=\"$%s\"/%s\n", v[0], DirVariable, shellQuote(below))
		} else if v[1] != "" {
			text += "export " + v[0] + "=" + shellQuote(path) + "\n"
		}
	}
	if err != nil {
		return err
	}
	if servers := d.consulAPIs(); len(servers) > 1 {
		text += fmt.Sprintf(consulFunction, shellQuote(access.Address), "'"+strings.Join(servers, "' '")+"'")
	}
	return writePrivate(d.path(envFile), []byte(text))
}

// consulAPIs returns the API addresses of the Consul servers that deploy manages.
func (d *directory) consulAPIs() (addresses []string) {
	for _, h := range d.hosts.With(specfile.RoleConsulServer) {
		addresses = append(addresses, net.JoinHostPort(h.Address, strconv.Itoa(consulPort)))
	}
	return addresses
}

// localConsul returns the host:port at which a host reaches Consul.
func (d *directory) localConsul() string {
	address, _ := consul.Address(d.consulAccess().Address) // checked with hosts.toml
	address, _, _ = strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
	return address
}

// Route connects other commands to a deployed fleet: directly if any Consul server answers, and otherwise through SSH.
type Route struct {
	d *directory
	// tunnel is nil for direct connections. failure is why there is none, if Consul did not answer either.
	tunnel  sshclient.Conn
	failure error
}

// OpenRoute finds a route that lasts until ctx ends. It returns nil unless dir is a readable directory of that fleet, and
// the environment's Consul address is one that the file env sets.
func OpenRoute(ctx context.Context, dir, fleetName, address string) *Route {
	r := &Route{d: newDirectory(dir)}
	if dir == "" || r.d.readHosts() != nil {
		return nil
	}
	if managed := r.d.managesConsul(); managed && !strings.HasSuffix(address, ":"+strconv.Itoa(consulPort)) || !managed && address != "" {
		return nil
	}
	if key, err := secret.LoadKey(r.d.KeyFile()); err == nil && key.Fleet() != fleetName {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, directTimeout)
	defer cancel()
	if conn, err := r.DialConsul(limited, "tcp", r.d.localConsul()); err == nil {
		_ = conn.Close()
		return r
	}
	dialer, hosts := newDialer(r.d.hosts), r.d.hosts.With(specfile.RoleCoordinator)
	context.AfterFunc(ctx, dialer.Close)
	if r.d.managesConsul() {
		hosts = r.d.hosts.With(specfile.RoleConsulServer)
	}
	r.tunnel, r.failure = first(ctx, hosts, func(ctx context.Context, listed specfile.Host) (sshclient.Conn, error) {
		h := host{Host: listed}
		err := h.login(ctx, dialer, r.d.hosts.SSH.User)
		if err == nil && r.d.managesConsul() {
			_, err = h.shell(ctx, "systemctl is-active --quiet "+consulUnit+" || { echo Consul is not running >&2; false; }")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", h.Name, err)
		}
		return h.ssh, nil
	})
	return r
}

// ConsulAddress returns the address of an existing Consul, or "".
func (r *Route) ConsulAddress() string { return r.d.hosts.Consul.Address }

// DialConsul connects to any Consul server that can stand in for address.
func (r *Route) DialConsul(ctx context.Context, network, address string) (net.Conn, error) {
	if r.tunnel != nil {
		return r.tunnel.DialContext(ctx, network, r.d.localConsul())
	}
	conn, err := first(ctx, append(r.d.consulAPIs(), address), func(ctx context.Context, address string) (net.Conn, error) {
		return (&net.Dialer{Timeout: 3 * directTimeout}).DialContext(ctx, network, address)
	})
	if err != nil && r.failure != nil {
		return nil, fmt.Errorf("no direct connection, and none through SSH:\n%w", r.failure)
	}
	return conn, err
}

// DialContext connects to an agent or instance.
func (r *Route) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if r.tunnel != nil {
		return r.tunnel.DialContext(ctx, network, address)
	}
	return (&net.Dialer{}).DialContext(ctx, network, address)
}

// first opens all candidates at once, returns the first that succeeds, and closes the others.
func first[C any, T interface{ Close() error }](ctx context.Context, candidates []C, open func(context.Context, C) (T, error)) (none T, errs error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	opened, failed := make(chan T), make(chan error, len(candidates))
	for _, c := range candidates {
		go func() {
			conn, err := open(ctx, c)
			if err != nil {
				failed <- err
				return
			}
			select {
			case opened <- conn:
			case <-ctx.Done():
				_ = conn.Close()
				failed <- ctx.Err()
			}
		}()
	}
	for range candidates {
		select {
		case conn := <-opened:
			return conn, nil
		case err := <-failed:
			errs = errors.Join(errs, err)
		}
	}
	return none, errs
}
