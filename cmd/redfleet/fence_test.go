package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// fenceNode writes the files of a previously started server whose peers are unreachable. It returns
// the paths of agent.toml and redis.conf.
func fenceNode(t *testing.T, conf string) (config, redisConf string) {
	t.Helper()
	dir := t.TempDir()
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	errtest.Must(t, key.WriteKey(filepath.Join(dir, "fleet.key")))
	password, err := secret.NewPassword("geheim")
	errtest.Must(t, err)
	sealed, err := secret.Encrypt(key.Recipient(), password)
	errtest.Must(t, err)
	store, err := state.Open(filepath.Join(dir, "state"))
	errtest.Must(t, err)
	id := fleet.NewInstanceID(fleet.KindRedis, "main", 7777)
	g := fleet.InstanceGoal{
		ID: id, Group: "main", GroupID: "g1", Kind: fleet.KindRedis, Topology: fleet.Sentinel, Engine: fleet.EngineRedis,
		Assigned: fleet.Running, Addr: fleet.Addr{Host: "127.0.0.1", Port: 7777}, SecretVersion: 1, Monitor: &fleet.Monitor{MasterName: "main"},
	}
	for i := range 3 { // nothing listens on these ports
		g.Servers = append(g.Servers, fleet.Member{Node: fmt.Sprintf("n%d", i+1), Addr: fleet.Addr{Host: "127.0.0.1", Port: 1 + i}})
		g.Sentinels = append(g.Sentinels, fleet.Member{Node: fmt.Sprintf("n%d", i+1), Addr: fleet.Addr{Host: "127.0.0.1", Port: 4 + i}})
	}
	errtest.Must(t, store.SaveGoal(fleet.Goal{Node: "n1", FleetID: "f1", Instances: []fleet.InstanceGoal{g}}))
	errtest.Must(t, store.SaveSecret(fleet.Secret{Group: "main", GroupID: "g1", Version: 1, Recipient: key.Recipient(), Sealed: sealed}))
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "state", "instances", string(id)+".json"), []byte(`{"started": true, "had_data": true}`), 0o600))
	directory := filepath.Join(dir, "data", string(id))
	errtest.Must(t, os.MkdirAll(directory, 0o700))
	errtest.Must(t, os.WriteFile(filepath.Join(directory, "identity"), []byte("g1"), 0o600))
	errtest.Must(t, os.WriteFile(filepath.Join(directory, "appendonly.aof"), []byte("*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n"), 0o600))
	redisConf = filepath.Join(directory, "redis.conf")
	errtest.Must(t, os.WriteFile(redisConf, []byte(conf), 0o600))
	config = filepath.Join(dir, "agent.toml")
	errtest.Must(t, os.WriteFile(config, fmt.Appendf(nil, "fleet = \"f\"\nnode = \"n1\"\naddress = \"127.0.0.1\"\nkey_file = %q\ndata_dir = %q\nstate_dir = %q\n",
		filepath.Join(dir, "fleet.key"), filepath.Join(dir, "data"), filepath.Join(dir, "state")), 0o600))
	return config, redisConf
}

// TestFence checks the exit codes and journal messages that systemd and operators rely on. It runs
// without Consul.
func TestFence(t *testing.T) {
	const id = "redis-main-7777"
	replica, conf := fenceNode(t, "replicaof 127.0.0.1 2\nport 7777\n")
	o := redfleet(t, "fence", id, "--config", replica, "--wait", "0s")
	o.want(t, exitGood, "", id+" starts as a replica of 127.0.0.1:2, by the rule as-it-was: ")
	b, err := os.ReadFile(conf)
	errtest.Must(t, err)
	if !strings.Contains(string(b), "replicaof 127.0.0.1 2\n") || !strings.Contains(string(b), "requirepass geheim\n") {
		t.Error("the role and the password are not in redis.conf")
	}
	master, conf := fenceNode(t, "port 7777\n")
	o = redfleet(t, "fence", id, "--config", master, "--wait", "300ms")
	o.want(t, exitHalted, "", id+" is blocked by the rule no-majority: ")
	o.want(t, exitHalted, "", "nothing was started")
	if b, err := os.ReadFile(conf); err != nil || string(b) != "port 7777\n" {
		t.Errorf("a server that is held has its file changed (%v)", err)
	}
	redfleet(t, "fence", "redis-old-1", "--config", master).want(t, exitOther, "", "no redis-old-1 in goal")
	redfleet(t, "fence", id, "--config", filepath.Join(t.TempDir(), "none.toml")).want(t, exitOther, "", "none.toml")
	redfleet(t, "fence").want(t, exitUsage, "", "INSTANCE is missing")
	if strings.Contains(o.stderr, "geheim") {
		t.Error("the password is in the output")
	}
}
