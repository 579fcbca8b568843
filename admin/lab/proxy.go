package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// maxProxies limits the number of proxies in a lab.
const maxProxies = 3

// Proxy holds the addresses of a lab proxy.
type Proxy struct {
	Name        string     `json:"name"`
	Address     fleet.Addr `json:"address"`
	ReadAddress fleet.Addr `json:"read_address"`
}

// Proxies returns the lab's proxies, if any.
func (p Plan) Proxies() (out []Proxy) {
	for i, node := range names(p.proxies()) {
		out = append(out, Proxy{Name: node,
			Address:     fleet.Addr{Host: p.address(i), Port: redisPort + fleet.ProxyOffset},
			ReadAddress: fleet.Addr{Host: p.address(i), Port: redisPort + fleet.ProxyReadOffset}})
	}
	return out
}

func (p Plan) proxies() int {
	if !p.Proxy {
		return 0
	}
	return min(p.Nodes, maxProxies)
}

// writeProxyFiles writes a proxy's settings and key as `redfleet join --proxy` does, preserving
// settings that the user added.
func (l *Lab) writeProxyFiles(i int) error {
	node := l.Plan.nodes()[i]
	path := l.path(node, "proxy.toml")
	existing, configured, err := specfile.ProxySettings(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	c := join.ProxyBase(existing, configured)
	c.Fleet, c.Name, c.Address, c.Consul = Fleet, node, l.Plan.address(i), l.consulConfig()
	c.StateDir, c.KeyFile = l.path(node, "proxy"), l.path(node, join.ProxyKeyName)
	return errors.Join(os.MkdirAll(c.StateDir, 0o700), l.writeProxyKey(node), writeTOML(path, c))
}

// writeProxyKey derives the proxy key of a node from the current fleet key.
func (l *Lab) writeProxyKey(node string) error {
	key, err := secret.LoadKey(l.KeyFile())
	if err == nil {
		key, err = join.ProxyKey(key, Fleet, nil)
	}
	if err != nil {
		return fmt.Errorf("cannot derive the proxy key of %s: %w", node, err)
	}
	return writeFile(l.path(node, join.ProxyKeyName), key.FileContent())
}

// awaitProxies returns when each proxy accepts clients of the lab's group, unless that group was removed.
// It does not log in: a proxy would keep the group password, which real proxies are not given.
func (l *Lab) awaitProxies(ctx context.Context, state fleet.State) error {
	if _, exists := state.Groups[Group]; !exists {
		return nil
	}
	for _, p := range l.Plan.Proxies() {
		for err := ping(ctx, p.Address); err != nil; {
			select {
			case <-ctx.Done():
				if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
					return ctx.Err()
				}
				return fmt.Errorf("%w within --timeout and is still running: the proxy on %s is not responding to PING: %w\nits log is %s",
					ErrNotVerified, p.Name, err, l.logOf(proxyUnit(p.Name)))
			case name := <-l.units.Exits():
				return l.exitError(ctx, name)
			case <-time.After(pollInterval):
			}
			if next := ping(ctx, p.Address); ctx.Err() == nil {
				err = next
			}
		}
	}
	return nil
}

// ping succeeds on any reply, including the error of a proxy that requires a password or TLS.
func ping(ctx context.Context, proxy fleet.Addr) error {
	replied, err := redis.Network{}.SpeaksClear(ctx, proxy)
	if err == nil && !replied {
		return errors.New("it closed the connection")
	}
	return err
}
