package lab

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// writeFiles writes the same configuration files that real nodes use. An existing key is kept.
func (l *Lab) writeFiles() error {
	if err := l.writeKey(); err != nil {
		return err
	}
	for i, node := range l.Plan.nodes() {
		for _, dir := range []string{"conf", "data", "state", "log"} {
			if err := os.MkdirAll(l.path(node, dir), 0o700); err != nil {
				return fmt.Errorf("creating the directory of %s: %w", node, err)
			}
		}
		if err := writeTOML(l.path(node, "agent.toml"), l.agentConfig(i)); err != nil {
			return err
		}
		if i < l.Plan.proxies() {
			if err := l.writeProxyFiles(i); err != nil {
				return err
			}
		}
		if i < l.Plan.Coordinators {
			if err := writeTOML(l.path(fmt.Sprintf("coordinator%d.toml", i+1)), l.coordinatorConfig(i)); err != nil {
				return err
			}
		}
	}
	if err := os.MkdirAll(l.path("log"), 0o700); err != nil {
		return fmt.Errorf("creating the lab's log directory: %w", err)
	}
	if err := writeTOML(l.path("spec.toml"), l.specFile()); err != nil {
		return err
	}
	return writeFile(l.EnvFile(), []byte(l.env()))
}

// writeKey generates the fleet key if it is missing.
func (l *Lab) writeKey() error {
	if _, err := os.Stat(l.KeyFile()); err == nil {
		return nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("checking the fleet key: %w", err)
	}
	key, err := secret.GenerateKey()
	if err != nil {
		return err
	}
	return key.WriteKey(l.KeyFile())
}

func (l *Lab) agentConfig(i int) specfile.AgentConfig {
	node, addr := l.Plan.nodes()[i], l.Plan.address(i)
	c := specfile.AgentConfig{
		Fleet: Fleet, Node: node, Address: addr, HTTP: fmt.Sprintf("%s:%d", addr, httpPort),
		Consul:  l.consulConfig(),
		KeyFile: l.KeyFile(), DataDir: l.path(node, "data"), StateDir: l.path(node, "state"),
		Supervisor: specfile.SupervisorProcess,
	}
	if l.Plan.engine() == fleet.EngineValkey {
		c.ValkeyServer = l.server
	} else {
		c.RedisServer = l.server
	}
	return c
}

func (l *Lab) consulConfig() specfile.ConsulConfig {
	return specfile.ConsulConfig{Address: l.Plan.consulAddr(), TokenFile: l.Plan.TokenFile}.WithTLS(l.Plan.TLS)
}

// WebURL returns the URL of the first coordinator's web UI and API.
func (l *Lab) WebURL() string { return "http://" + l.coordinatorConfig(0).HTTP + "/" }

func (l *Lab) coordinatorConfig(i int) specfile.CoordinatorConfig {
	return specfile.CoordinatorConfig{
		Fleet: Fleet, Name: "c" + l.Plan.nodes()[i][1:], KeyFile: l.KeyFile(),
		Consul: l.consulConfig(),
		HTTP:   fmt.Sprintf("%s:%d", l.Plan.address(i), fleet.PagePort), Metrics: fmt.Sprintf("%s:%d", l.Plan.address(i), fleet.MetricsPort),
		// Consul's minimum TTL (hazard K1), so that a killed coordinator is replaced quickly.
		LeaseTTL: fleet.Duration(10 * time.Second),
	}
}

// specFile returns the spec without defaults, for the user to edit and apply.
func (l *Lab) specFile() any {
	full := l.Plan.spec().Groups[0]
	group := map[string]any{"name": full.Name, "topology": string(full.Topology), "nodes": full.Nodes}
	if l.Plan.Engine != "" {
		group["engine"] = full.Engine
	}
	if group["tls"] = string(fleet.TLSOff); full.UsesTLS() {
		group["tls"] = string(full.TLS)
	}
	if l.Plan.hasSentinels() {
		group["sentinel"] = map[string]any{"nodes": full.Sentinel.Nodes, "down_after": full.Sentinel.DownAfter.Std().String()}
	}
	if full.Topology == fleet.Cluster {
		group["shards"], group["replicas"], group["cluster"] = full.Shards, *full.Replicas, map[string]any{"node_timeout": full.Cluster.NodeTimeout.String()}
	}
	if full.Instances > 0 {
		group["instances"] = full.Instances
	}
	return map[string]any{"fleet": map[string]any{"name": Fleet}, "group": []any{group}}
}

// env returns the contents of EnvFile. It holds no secrets.
func (l *Lab) env() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# The environment of this lab; use it with:  . %s\n", escape.Shell(l.EnvFile()))
	fmt.Fprintf(&b, "export REDFLEET_FLEET=%s\n", Fleet)
	fmt.Fprintf(&b, "export CONSUL_HTTP_ADDR=%s\n", escape.Shell(l.Plan.consulAddr()))
	fmt.Fprintf(&b, "export REDFLEET_AGENT_CONFIG=%s\n", escape.Shell(l.path(l.Plan.nodes()[0], "agent.toml")))
	if l.Plan.TokenFile != "" {
		fmt.Fprintf(&b, "export CONSUL_HTTP_TOKEN_FILE=%s\n", escape.Shell(l.Plan.TokenFile))
	}
	for _, v := range []struct{ name, value string }{{"CONSUL_CACERT", l.Plan.TLS.CAFile}, {"CONSUL_CLIENT_CERT", l.Plan.TLS.CertFile},
		{"CONSUL_CLIENT_KEY", l.Plan.TLS.KeyFile}, {"CONSUL_TLS_SERVER_NAME", l.Plan.TLS.ServerName}} {
		if v.value != "" {
			fmt.Fprintf(&b, "export %s=%s\n", v.name, escape.Shell(v.value))
		}
	}
	fmt.Fprintf(&b, "export REDFLEET_KEY_FILE=%s\n", escape.Shell(l.KeyFile()))
	fmt.Fprintf(&b, "export REDFLEET_LAB_DIR=%s\n", escape.Shell(filepath.Dir(l.EnvFile())))
	return b.String()
}

func writeTOML(path string, v any) error {
	var b bytes.Buffer
	enc := toml.NewEncoder(&b)
	enc.Indent = ""
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return writeFile(path, b.Bytes())
}

// writeFile replaces a file atomically if its content differs.
func writeFile(path string, data []byte) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
		return nil
	}
	if err := renameio.WriteFile(path, data, 0o600); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}
