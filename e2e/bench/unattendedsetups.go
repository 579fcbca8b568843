package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	unattendedFleet = "bench"
	nodeTimeout     = time.Duration(fleet.DefaultNodeTimeout)
	// clientTimeout is how long an application waits for a connection or a reply.
	clientTimeout = time.Second
)

// clusterSetup is one way to run a cluster on the hosts.
type clusterSetup interface {
	// create starts a cluster of three shards with one replica each, and returns its password.
	create(ctx context.Context, event unattendedEvent) (string, error)
	// boot starts what a node starts after a power cut.
	boot(node int) error
	// restartServer does what follows the crash of a node's server.
	restartServer(node int) error
	// dial returns the client of an application on a node.
	dial(ctx context.Context, node int) goredis.UniversalClient
	// checkReady returns an error if a load balancer would refuse the application on a node.
	checkReady(ctx context.Context, node int) error
	// checkStatus returns an error unless the setup's own report, if it has one, matches the patterns.
	checkStatus(ctx context.Context, patterns ...string) error
}

// applicationNodes run the writers, and redfleet's proxies and coordinators. There is one in each zone.
func applicationNodes() []int { return []int{1, 2, 3} }

// managedCluster is a cluster that redfleet runs from the spec that `redfleet init` writes.
type managedCluster struct {
	*hosts
	password string
}

func (c *managedCluster) fleetFile(name string) string { return filepath.Join(c.m.temp, "fleet", name) }

func (c *managedCluster) run(ctx context.Context, args ...string) (string, error) {
	return command(ctx, "env", append([]string{"REDFLEET_FLEET=" + unattendedFleet, "CONSUL_HTTP_ADDR=" + c.m.consul.addr,
		"REDFLEET_KEY_FILE=" + c.fleetFile("fleet.key"), c.m.redfleet}, args...)...)
}

func (c *managedCluster) create(ctx context.Context, event unattendedEvent) (_ string, err error) {
	dir := filepath.Join(c.m.temp, "consul")
	if c.m.consul, err = startConsul(ctx, dir, filepath.Join(dir, "data")); err != nil {
		return "", err
	}
	spec, err := c.writeSpec(ctx, event)
	if err != nil {
		return "", err
	}
	for _, node := range allNodes() {
		if err := errors.Join(c.configure(node), c.boot(node)); err != nil {
			return "", err
		}
	}
	if _, err := c.run(ctx, "apply", spec, "--allow-open-consul", "--yes", "--wait", "--timeout", "2m"); err != nil {
		return "", err
	}
	if _, err := c.run(ctx, "verify", "--wait", "--timeout", "2m"); err != nil {
		return "", err
	}
	out, err := c.run(ctx, "credentials", "show", masterName)
	c.password = strings.TrimSpace(out)
	return c.password, err
}

// writeSpec runs `redfleet init`, and returns the path of its spec with the event's changes.
func (c *managedCluster) writeSpec(ctx context.Context, event unattendedEvent) (string, error) {
	var nodes []string
	for _, node := range allNodes() {
		nodes = append(nodes, nodeName(node)+"="+c.m.host(node))
	}
	_, err := command(ctx, c.m.redfleet, "init", "--fleet", unattendedFleet, "--topology", "cluster", "--tls=false",
		"--nodes", strings.Join(nodes, ","), "--dir", c.fleetFile(""))
	if err != nil {
		return "", err
	}
	generated, err := os.ReadFile(c.fleetFile("fleet.toml"))
	path := filepath.Join(c.logs, "fleet.toml")
	return path, errors.Join(err, os.WriteFile(path, []byte(event.adjustSpec(string(generated))), 0o600))
}

// adjustSpec shortens replace_after, and adds promote_after, without which a cold start waits for every master.
func (e unattendedEvent) adjustSpec(spec string) string {
	waits := fmt.Sprintf("replace_after = %q\npromote_after = %q", e.replaceAfter, promoteAfter)
	spec = regexp.MustCompile(`(?m)^replace_after *=.*`).ReplaceAllLiteralString(spec, waits)
	if e.partialCoverage {
		spec = strings.Replace(spec, "\n[group.config]\n", "\n[group.config]\ncluster-require-full-coverage = \"no\"\n", 1)
	}
	return spec
}

// configure writes the settings of a node's daemons.
func (c *managedCluster) configure(node int) error {
	key, err := secret.LoadKey(c.fleetFile("fleet.key"))
	if err == nil {
		key, err = join.ProxyKey(key, unattendedFleet, nil)
	}
	if err != nil {
		return err
	}
	proxyKey, err := c.install(node, join.ProxyKeyName, string(key.FileContent()))
	name, address, dir := nodeName(node), c.m.host(node), c.dir(node)
	for file, settings := range map[string]string{
		"agent.toml": fmt.Sprintf("node = %q\naddress = %q\nzone = %q\nhttp = \"%[2]s:%[4]d\"\nkey_file = %q\n"+
			"data_dir = \"%s/data\"\nstate_dir = \"%[6]s/state\"\nsupervisor = \"process\"",
			name, address, zoneOf(node), fleet.AgentPort, c.fleetFile("fleet.key"), dir),
		"coordinator.toml": fmt.Sprintf("name = %q\nkey_file = %q\nhttp = \"%s:%d\"\nmetrics = \"%[3]s:%[5]d\"",
			name, c.fleetFile("fleet.key"), address, fleet.PagePort, fleet.MetricsPort),
		"proxy.toml": fmt.Sprintf("name = %q\naddress = %q\nkey_file = %q\nstate_dir = \"%s/proxy\"",
			name, address, proxyKey, dir),
	} {
		text := fmt.Sprintf("fleet = %q\n%s\n[consul]\naddress = %q\n", unattendedFleet, settings, c.m.consul.addr)
		_, writeErr := c.install(node, file, text)
		err = errors.Join(err, writeErr)
	}
	for _, sub := range []string{"data", "state", "proxy"} {
		err = errors.Join(err, os.Mkdir(filepath.Join(dir, sub), 0o700))
	}
	return err
}

func (c *managedCluster) boot(node int) (err error) {
	daemons := []string{"agent"}
	if slices.Contains(applicationNodes(), node) {
		daemons = append(daemons, "coordinator", "proxy")
	}
	for _, name := range daemons {
		err = errors.Join(err, c.start(node, name, "env", "REDFLEET_AGENT_CONFIG="+filepath.Join(c.dir(node), "agent.toml"),
			c.m.redfleet, name, "--config", filepath.Join(c.dir(node), name+".toml")))
	}
	return err
}

// restartServer leaves the restart to the agent.
func (c *managedCluster) restartServer(int) error { return nil }

func (c *managedCluster) dial(_ context.Context, node int) goredis.UniversalClient {
	return goredis.NewClient(&goredis.Options{
		Addr: fleet.Addr{Host: c.m.host(node), Port: proxyPort}.String(), Password: c.password, Protocol: 2,
		DisableIdentity: true, Dialer: c.dialer(node), ReadTimeout: clientTimeout, MaxRetries: -1,
		DialerRetries: 1, DialerRetryTimeout: time.Millisecond, PoolSize: eagerPool,
	})
}

func (c *managedCluster) checkReady(ctx context.Context, node int) error {
	client := http.Client{Timeout: clientTimeout}
	url := fmt.Sprintf("http://%s:%d/ready", c.m.host(node), fleet.ProxyHTTPPort)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", url, response.Status)
	}
	return nil
}

func (c *managedCluster) checkStatus(ctx context.Context, patterns ...string) error {
	out, _ := c.run(ctx, "status") // it exits with an error for a group that does not serve
	err := os.WriteFile(filepath.Join(c.logs, "status."+time.Now().Format("150405")), []byte(out), 0o600)
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(out), " ")) {
			return fmt.Errorf("status does not match %q:\n%s", pattern, out)
		}
	}
	return err
}

// plainCluster is a Redis Cluster with an AOF and the same placement, whose servers start at boot and after a crash.
type plainCluster struct{ *hosts }

func (c *plainCluster) addr(node int) fleet.Addr {
	return fleet.Addr{Host: c.m.host(node), Port: clusterPort}
}

func (c *plainCluster) create(ctx context.Context, event unattendedEvent) (string, error) {
	for _, node := range allNodes() {
		config := fmt.Sprintf("bind %s\ncluster-announce-ip %[1]s\nrequirepass %s\nmasterauth %[2]s\nappendonly yes\n"+
			"cluster-enabled yes\ncluster-node-timeout %d\n", c.m.host(node), manualPassword, nodeTimeout.Milliseconds())
		if event.partialCoverage {
			config += "cluster-require-full-coverage no\n"
		}
		if _, err := c.install(node, "redis.conf", config); err != nil {
			return "", err
		}
		if err := c.boot(node); err != nil {
			return "", err
		}
		err := poll(ctx, sizePoll, "the server responds", func() error {
			return redis.Probe(ctx, c.addr(node), manualPassword)
		})
		if err != nil {
			return "", err
		}
	}
	cli := new(benchedCluster{password: manualPassword}).cli
	if err := cli(ctx, "create", c.addr(1).String(), c.addr(2).String(), c.addr(3).String()); err != nil {
		return "", err
	}
	for master := 1; master <= 3; master++ {
		if err := c.addReplica(ctx, master+3, master); err != nil {
			return "", err
		}
	}
	return manualPassword, nil
}

func (c *plainCluster) addReplica(ctx context.Context, node, masterNode int) error {
	replica, master := dialEagerly(c.addr(node), manualPassword), dialEagerly(c.addr(masterNode), manualPassword)
	defer replica.Close()
	defer master.Close()
	id, err := master.Do(ctx, "CLUSTER", "MYID").Text()
	if err := errors.Join(err, replica.Do(ctx, "CLUSTER", "MEET", c.m.host(masterNode), clusterPort).Err()); err != nil {
		return err
	}
	return poll(ctx, sizePoll, "the replica knows its master", func() error {
		return replica.ClusterReplicate(ctx, id).Err()
	})
}

func (c *plainCluster) boot(node int) error {
	return c.start(node, "redis", "redis-server", "./redis.conf")
}

// restartServer starts the server immediately, as the distributions' units do.
func (c *plainCluster) restartServer(node int) error { return c.boot(node) }

// dial returns a cluster client that reloads the slot map often, so that it does not prolong an outage.
func (c *plainCluster) dial(ctx context.Context, node int) goredis.UniversalClient {
	options := &goredis.ClusterOptions{
		Password: manualPassword, Protocol: 2, DisableIdentity: true, Dialer: c.dialer(node), ReadTimeout: clientTimeout,
		MaxRedirects: 1, DialerRetries: 1, DialerRetryTimeout: time.Millisecond, PoolSize: eagerPool,
	}
	for _, seed := range c.reachable() {
		options.Addrs = append(options.Addrs, c.addr(seed).String())
	}
	client := goredis.NewClusterClient(options)
	go func() {
		for ctxtime.Sleep(ctx, clientTimeout/2) == nil {
			client.ReloadState(ctx)
		}
	}()
	return client
}

// checkReady succeeds, because the clients connect to the servers directly.
func (c *plainCluster) checkReady(context.Context, int) error { return nil }

// checkStatus succeeds, because only redfleet is expected to explain itself.
func (c *plainCluster) checkStatus(context.Context, ...string) error { return nil }
