//go:build long

package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
	"github.com/redfleet/redfleet/internal/nodesconf"
)

// site is a fleet with the cluster "main", driven through the CLI.
type site struct {
	*fleettest.Fleet
	t       *testing.T
	program string
	agents  map[int]*fleettest.Daemon
}

// newSite starts the agents and creates a cluster from the spec lines in group.
func newSite(t *testing.T, agents int, group string) *site {
	_, consul := fleettest.StandIn(t)
	s := &site{Fleet: fleettest.New(t, &nets, consul), t: t, program: filepath.Join(t.TempDir(), "redfleet"), agents: map[int]*fleettest.Daemon{}}
	if err := prebuilt.Install(s.program); err != nil {
		t.Fatal(err)
	}
	if !full() {
		s.ForgetGap = 2 * time.Second
	}
	s.StartCoordinator(1, nil)
	for i := 1; i <= agents; i++ {
		s.agents[i] = s.StartAgent(i, nil)
	}
	s.run("apply", s.spec(group), "--wait")
	return s
}

var nets fleettest.Nets

func full() bool { return os.Getenv("REDFLEET_FULL") != "" }

// spec writes the cluster's spec file and returns its path.
func (s *site) spec(group string) string {
	file := filepath.Join(s.Dir, "spec.toml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "[fleet]\nname = %q\n[[group]]\nname = \"main\"\ntopology = \"cluster\"\n%s\n", s.Name, group), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return file
}

func (s *site) try(args ...string) (out, said string, err error) {
	cmd := exec.CommandContext(s.t.Context(), s.program, append(args, "--fleet", s.Name, "--consul", s.Consul)...)
	var stderr strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), "REDFLEET_KEY_FILE="+s.KeyFile()), &stderr
	b, err := cmd.Output()
	if os.Getenv("REDFLEET_CLUSTER_SHOW") != "" {
		s.t.Logf("$ redfleet %s\n%s%s", strings.Join(args, " "), b, &stderr)
	}
	return string(b), stderr.String(), err
}

// run runs a command that must succeed.
func (s *site) run(args ...string) string {
	s.t.Helper()
	out, said, err := s.try(args...)
	if err != nil {
		status, _, _ := s.try("status")
		s.t.Fatalf("redfleet %s: %v\n%s%s%s", strings.Join(args, " "), err, out, said, status)
	}
	return out
}

// do runs a command and waits for its operation to finish.
func (s *site) do(line string) string {
	s.t.Helper()
	return s.run(append(strings.Fields(line), "--yes", "--wait", "--timeout", "4m")...)
}

// refused runs a command that must fail with words in its output.
func (s *site) refused(words string, args ...string) {
	s.t.Helper()
	if out, said, err := s.try(args...); err == nil || !strings.Contains(out+said, words) {
		s.t.Fatalf("redfleet %s is not refused with %q: %v\n%s%s", strings.Join(args, " "), words, err, out, said)
	}
}

func (s *site) application(keys, large, size int, pause time.Duration) *application {
	var addrs []string
	for _, i := range s.Cluster().Servers {
		addrs = append(addrs, i.Addr.String())
	}
	return startApplication(s.t, addrs, s.Password(), keys, large, size, pause)
}

// view returns the server's own view of the cluster.
func (s *site) view(i *health.Instance) nodesconf.View {
	s.t.Helper()
	v, _, err := s.At(i.Addr).Cluster(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return v
}

// has checks that every server knows the given numbers of instances and masters, with the slots
// divided evenly.
func (s *site) has(instances, masters int) {
	s.t.Helper()
	s.run("verify", "--wait")
	for _, i := range s.Cluster().Servers {
		v := s.view(i)
		even := slices.DeleteFunc(slices.Clone(v.Nodes), func(n nodesconf.Node) bool {
			more := n.Slots.Count() - fleet.SlotCount/masters
			return more != 0 && more != 1
		})
		if len(v.Nodes) != instances || len(even) != masters {
			s.t.Fatalf("%s knows %d instances, of which %d have an even share; want %d and %d: %+v", i.Addr, len(v.Nodes), len(even), instances, masters, v.Nodes)
		}
	}
}

// powerOff stops a node's agent and kills its instances once all replicas are in sync.
func (s *site) powerOff(node int) {
	s.t.Helper()
	now := s.Cluster()
	for _, shard := range now.Shards {
		if err := s.At(shard.Master.Addr).Pulse(s.t.Context(), len(shard.Servers)-1, 5*time.Second); err != nil {
			s.t.Fatal(err)
		}
	}
	_ = s.agents[node].Stop()
	for _, i := range now.Servers {
		if i.Node == fmt.Sprint("n", node) {
			if err := s.Units(node).Kill(s.t.Context(), i.Report.ID); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

// runs returns the run ID of each server.
func (s *site) runs() map[fleet.Addr]string {
	s.t.Helper()
	out := map[fleet.Addr]string{}
	for _, i := range s.Cluster().Servers {
		c := goredis.NewClient(&goredis.Options{Addr: i.Addr.String(), Password: s.Password()})
		info := c.InfoMap(s.t.Context(), "server")
		if err := errors.Join(info.Err(), c.Close()); err != nil {
			s.t.Fatal(err)
		}
		out[i.Addr] = info.Item("Server", "run_id")
	}
	return out
}
