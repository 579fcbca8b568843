package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

const (
	standaloneFleet = "stand"
	haproxyPort     = 9379
	// haproxyConns is what fits into 20,000 open files, at two for each.
	haproxyConns = 9500
)

// standalone is a server without replicas, persistence or agent, plus its proxy route in Consul.
// Measurements therefore differ only in the path to the server.
type standalone struct {
	m        *machine
	dir      string
	password string
	server   *endpoint
}

// endpoint is the server or a proxy in front of it.
type endpoint struct {
	name string
	addr fleet.Addr
	*daemon
}

func (e *endpoint) pid() int { return e.cmd.Process.Pid }

// withStandalone runs a new server for the duration of f.
func (m *machine) withStandalone(ctx context.Context, f func(*standalone) error) (err error) {
	s := &standalone{m: m, password: rand.Text()}
	if s.dir, err = os.MkdirTemp(m.temp, "stand-"); err != nil {
		return err
	}
	config := fmt.Sprintf(`bind %s
port %d
dir %q
requirepass %s
save ""
maxclients 12000
tcp-backlog 4096
# Replies that nobody reads must not take all of the machine's memory.
client-output-buffer-limit normal 2gb 0 0
# For Redis's own tests.
enable-debug-command yes
enable-protected-configs yes
`, m.host(1), fleet.DefaultPort, s.dir, s.password)
	return s.with(ctx, "direct", fleet.DefaultPort, config, []string{"redis-server"}, func(server *endpoint) error {
		s.server = server
		if err := s.writeRoute(ctx); err != nil {
			return err
		}
		return f(s)
	})
}

func (s *standalone) writeRoute(ctx context.Context) error {
	route, err := records.Encode(fleet.Route{Format: fleet.Format, Group: masterName, GroupID: filepath.Base(s.dir), Topology: fleet.Replication,
		Service: standaloneFleet + "-" + masterName, Port: fleet.DefaultPort, Servers: []fleet.Member{{Node: nodeName(1), Addr: s.server.addr}}})
	if err != nil {
		return err
	}
	client, err := consul.New(consul.Options{Address: s.m.consul.addr})
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Txn(ctx, consul.Set(fleet.KeysOf(standaloneFleet).Route(masterName), route))
	return err
}

// withProxy runs a redfleet proxy with default settings for the duration of f. Each gets a new
// name, because the previous proxy's session still holds its record.
func (s *standalone) withProxy(ctx context.Context, f func(*endpoint) error) error {
	state, err := os.MkdirTemp(s.dir, "p")
	if err != nil {
		return err
	}
	config := fmt.Sprintf("fleet = %q\nname = %q\naddress = %q\nstate_dir = %q\n[consul]\naddress = %q\n",
		standaloneFleet, filepath.Base(state), s.m.host(1), state, s.m.consul.addr)
	return s.with(ctx, "redfleet", proxyPort, config, []string{s.m.redfleet, "proxy", "--config"}, f)
}

// withHAProxy is like withProxy for HAProxy, which defaults to one thread per core and no log.
func (s *standalone) withHAProxy(ctx context.Context, f func(*endpoint) error) error {
	config := fmt.Sprintf(`global
    maxconn %d
listen redis
    mode tcp
    bind %s:%d
    timeout connect 5s
    timeout client 1h
    timeout server 1h
    server n1 %s
`, haproxyConns, s.m.host(1), haproxyPort, s.server.addr)
	// Debian installs HAProxy in /usr/sbin, which may not be in PATH.
	argv := []string{"env", "PATH=" + os.Getenv("PATH") + ":/usr/sbin", "haproxy", "-db", "-f"}
	return s.with(ctx, "haproxy", haproxyPort, config, argv, f)
}

// with runs argv with a config file as its last argument, and calls f once port responds.
func (s *standalone) with(ctx context.Context, name string, port int, config string, argv []string, f func(*endpoint) error) (err error) {
	file, log := filepath.Join(s.dir, name+".conf"), filepath.Join(s.dir, name+".log")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return err
	}
	// Go restores the original soft limit on open files, often 1,024, in child processes.
	raised := append([]string{"-c", `ulimit -n "$(ulimit -Hn)" && exec "$@"`, name}, argv...)
	e := &endpoint{name: name, addr: fleet.Addr{Host: s.m.host(1), Port: port}}
	if e.daemon, err = startDaemon(log, "bash", append(raised, file)...); err != nil {
		return err
	}
	defer func() {
		if died := e.checkRunning(); died != nil {
			output, _ := os.ReadFile(log)
			err = errors.Join(err, fmt.Errorf("%s: %w:\n%s", name, died, output[max(0, len(output)-3000):]))
		}
		err = errors.Join(err, e.stop())
	}()
	waiting, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err = poll(waiting, 20*time.Millisecond, name+" responds on port "+strconv.Itoa(port), func() error {
		if e.checkRunning() != nil {
			cancel()
		}
		return redis.Probe(waiting, e.addr, s.password)
	})
	if err != nil {
		return err
	}
	return f(e)
}
