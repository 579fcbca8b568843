package machine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// ConsulRole is a node's role in the lab's Consul cluster.
type ConsulRole string

// The first Options.ConsulServers nodes of a lab must be created with ConsulServer. The other nodes
// join them.
const (
	NoConsul     ConsulRole = ""
	ConsulServer ConsulRole = "server"
	ConsulClient ConsulRole = "client"
)

// consulFile is the lab's Consul configuration. Tests can add files to the same directory, which
// Consul reads in lexical order.
const consulFile = "/etc/consul.d/10-lab.json"

func (n *Node) consulConfig(role ConsulRole) string {
	var join []string
	for i := range n.lab.options.ConsulServers {
		join = append(join, address(i+1).String())
	}
	return n.consulConfigAmong(join, role)
}

// OwnConsul configures nodes as the servers of a separate Consul cluster. They must have been
// created with ConsulServer and not yet booted.
func OwnConsul(nodes []*Node) error {
	var join []string
	for _, n := range nodes {
		join = append(join, n.Address.String())
	}
	for _, n := range nodes {
		if err := n.writeUpper(consulFile, []byte(n.consulConfigAmong(join, ConsulServer)), 0o644); err != nil {
			return fmt.Errorf("giving %s another Consul: %w", n.Name, err)
		}
	}
	return nil
}

// consulConfigAmong returns a configuration that joins the given servers.
func (n *Node) consulConfigAmong(join []string, role ConsulRole) string {
	config := map[string]any{
		"node_name": n.Name, "datacenter": "lab", "bind_addr": n.Address.String(), "client_addr": "0.0.0.0",
		"retry_join": join, "retry_interval": "1s", "leave_on_terminate": false, "disable_update_check": true,
		"performance": map[string]any{"raft_multiplier": 1}, "connect": map[string]any{"enabled": false},
		"ports": map[string]any{"grpc": -1, "grpc_tls": -1},
	}
	if role == ConsulServer {
		config["server"], config["bootstrap_expect"] = true, len(join)
	}
	text, _ := json.MarshalIndent(config, "", "  ") // cannot fail for plain values
	return string(text) + "\n"
}

// ConsulAddress returns the node's Consul HTTP address in the lab network.
func (n *Node) ConsulAddress() string { return n.Address.String() + ":8500" }

// WaitConsulLeader waits until the node's Consul knows a leader, and returns its
// address.
func (n *Node) WaitConsulLeader(ctx context.Context) (string, error) {
	transport := &http.Transport{DialContext: n.lab.Dial, DisableKeepAlives: true}
	client := &http.Client{Transport: transport, Timeout: time.Second}
	for {
		leader, err := consulLeader(ctx, client, n.ConsulAddress())
		if err == nil {
			return leader, nil
		}
		if ended := sleep(ctx, 50*time.Millisecond); ended != nil {
			return "", fmt.Errorf("waiting for a leader of Consul on %s: %w; last: %w", n.Name, ended, err)
		}
	}
}

func consulLeader(ctx context.Context, client *http.Client, addr string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/v1/status/leader", nil)
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	if err != nil {
		return "", err
	}
	leader := strings.Trim(strings.TrimSpace(string(text)), `"`)
	if resp.StatusCode != http.StatusOK || leader == "" {
		return "", fmt.Errorf("no leader yet (%s)", resp.Status)
	}
	return leader, nil
}

// ConsulBinary returns the path printed by .ci/fetch/consul. The first call builds the binary, which
// takes minutes.
func ConsulBinary(ctx context.Context) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; ; dir = filepath.Dir(dir) {
		script := filepath.Join(dir, ".ci", "fetch", "consul")
		if _, err := os.Stat(script); err == nil {
			out, err := exec.CommandContext(ctx, script).Output()
			if err != nil {
				return "", fmt.Errorf("finding a Consul for the nodes: %s: %w", script, err)
			}
			return strings.TrimSpace(string(out)), nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("no Consul for the nodes: .ci/fetch/consul is not above the working directory; " +
				"name a binary in Options.Consul")
		}
	}
}
