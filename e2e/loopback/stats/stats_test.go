//go:build long

package stats

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/metrics"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// The group main has TLS and internal users.
const groups = `[[group]]
name = "main"
engine = %[1]q
nodes = ["n1", "n2", "n3"]
tls = "both"
own_users = true
config = { maxmemory = "64mb" }

[[group]]
name = "shards"
engine = %[1]q
topology = "cluster"
nodes = ["n1", "n2", "n3"]
port = 7000
instances = 2
config = { maxmemory = "32mb" }
`

const argument = "an-argument-that-is-data"

type site struct {
	*fleettest.Rig
	t   *testing.T
	acl *consultest.ACL
	api string
}

// TestStatsLong checks the figures of a TLS group and a cluster with each kind of token, directly and through the API,
// with an agent that requires HTTPS, after a failover, and without an agent.
func TestStatsLong(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	s := &site{Rig: fleettest.RigOf(fleettest.Guarded(t, &fleettest.Nets{}, acl, "shop", nil)), t: t, acl: acl}
	s.api, s.Env = s.Host(1)+":6482", append(s.Env, "CONSUL_HTTP_TOKEN_FILE="+acl.RootFile(t))
	token := acl.TokenFile(t, policy.Coordinator(s.Name, policy.Node{Consul: consultest.NodeName}).HCL())
	s.Spawn("coordinator", "c1", fmt.Sprintf("name = \"c1\"\nkey_file = %q\nhttp = %q\nmetrics = \"off\"\n[consul]\naddress = %q\ntoken_file = %q",
		s.KeyFile(), s.api, s.Consul, token))
	s.StartAgents(2)
	s.Agents[3] = s.StartAgent(3, func(o *agent.Options) { o.Config.HTTPS = true })
	s.Run("apply", s.WriteSpec(groups, enginetest.Installed(t).Name), "--yes", "--wait")

	s.checkTotals()
	s.checkRoles()
	s.checkClients()
	s.checkHTTPS()
	s.checkFailover()
	s.checkWatch()

	_ = s.Agents[2].Stop()
	top := s.top("main")
	if i := slices.IndexFunc(top.Servers, func(v stats.Server) bool { return v.Figures == nil }); i < 0 || top.Servers[i].Node != "n2" || top.Total == nil {
		t.Errorf("without the agent of n2: %+v", top)
	}
	t.Log(s.Run("status"), s.Run("top"), s.Run("top", "main"), s.Run("top", "shards"), s.Run("slowlog", "main"))
}

func (s *site) top(group string, flags ...string) stats.Group {
	s.t.Helper()
	var top inspect.Top
	s.JSON(&top, append([]string{"top", group}, flags...)...)
	return top.Groups[0]
}

// redis runs commands, one per line, on a server.
func (s *site) redis(group string, addr fleet.Addr, commands string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "redis-cli", "-c", "-h", addr.Host, "-p", strconv.Itoa(addr.Port))
	cmd.Env, cmd.Stdin = append(os.Environ(), "REDISCLI_AUTH="+s.PasswordOf(group)), strings.NewReader(commands)
	fleettest.Exec(cmd).Must(s.t)
}

func (s *site) checkTotals() {
	var commands strings.Builder
	for i := range 100 {
		fmt.Fprintf(&commands, "set k%[1]d v\nget k%[1]d\nget other%[1]d\n", i)
	}
	for group, limit := range map[string]int64{"main": 64 << 20, "shards": 96 << 20} {
		var g stats.Group
		waittest.For(s.t, time.Minute, "a master", func() bool { g = s.top(group); return g.Servers[0].Role == fleet.RoleMaster })
		s.redis(group, g.Servers[0].Addr, commands.String())
		waittest.NoError(s.t, time.Minute, func() error {
			g = s.top(group)
			h := g.History
			newest, lookups := h.Keys[len(h.Keys)-1], slices.ContainsFunc(h.HitRate, func(r *float64) bool { return r != nil && *r > 0 && *r < 1 })
			complete := !slices.ContainsFunc(g.Servers, func(v stats.Server) bool { return v.Figures == nil || v.Figures.Lag == nil })
			return fleettest.Expect(complete && g.Total.Keys == 100 && g.Total.MaxMemory == limit && g.Total.Commands > 0 && lookups &&
				newest != nil && *newest == 100, "%s", s.Run("top", group))
		})
	}
	waittest.NoError(s.t, time.Minute, func() error { // on a busy host, status does not wait for an agent
		var status fleetstatus.Status
		s.JSON(&status, "status")
		return fleettest.Expect(len(status.Stats) == 2 && status.Stats[1].Total != nil && status.Stats[1].Total.Keys == 100 &&
			status.Stats[1].History == nil, "%+v", status.Stats)
	})
}

// checkRoles checks that everyone sees the slow log, and only admins its arguments.
func (s *site) checkRoles() {
	master := s.top("main").Servers[0]
	s.redis("main", master.Addr, `eval "for i = 1, 1e7 do end" 0 `+argument+"\n")
	for _, role := range rbac.All() {
		for _, p := range []policy.Policy{policy.OfFleet(s.Name, role), policy.OfGroup(s.Name, "main", "shop-main", role)} {
			token := "--token-file=" + s.acl.TokenFile(s.t, p.HCL())
			for _, via := range []string{"--consul=" + s.Consul, "--api=" + s.api} {
				who := fmt.Sprintf("%s of %q with %s", role, p.Group, via)
				top := s.Try("top", "main", token, via, "-o", "json")
				if !top.Contains(`"EVAL"`) || top.Contains(argument) || top.Contains(`"problem"`) || top.Contains("shards") {
					s.t.Errorf("top as %s: %s", who, top)
				}
				if log := s.Try("slowlog", "main", token, via); log.Contains(argument) != (role == rbac.Admin) || role != rbac.Admin && !log.Contains("role admin") {
					s.t.Errorf("slowlog as %s: %s", who, log)
				}
				if got := s.Try("clients", "main", token, via); (got.Code == 0) != (role == rbac.Admin) || got.Code != 0 && !got.Contains("role admin") {
					s.t.Errorf("clients as %s: %s", who, got)
				}
				if other := s.Try("top", "shards", token, via); (other.Code == 0) != (p.Group == "") {
					s.t.Errorf("top of another group as %s: %s", who, other)
				}
			}
		}
	}
}

// checkClients checks that a client of a proxy and a direct one are each shown once, and that redfleet's are not.
func (s *site) checkClients() {
	token := s.acl.TokenFile(s.t, policy.Proxy(s.Name, policy.Node{Name: "p1", Consul: consultest.NodeName}).HCL())
	stop := s.StartProxy(s.KeyFile(), func(c *specfile.ProxyConfig) {
		c.Notice, c.Consul.TokenFile = fleet.Duration(time.Millisecond), token
	})
	defer stop()
	for group, port := range map[string]int{"main": fleet.DefaultPort, "shards": 7000} {
		proxied := fleet.Addr{Host: s.Host(9), Port: port + fleet.ProxyOffset}
		waittest.For(s.t, time.Minute, "the proxy listens", func() bool { return s.Try("status", group).Contains(proxied.String()) })
		ctx, cancel := context.WithCancel(s.t.Context())
		for addr, command := range map[fleet.Addr]string{proxied: "get hot", s.top(group).Servers[0].Addr: "ping"} {
			cmd := exec.CommandContext(ctx, "redis-cli", append([]string{"-h", addr.Host, "-p", strconv.Itoa(addr.Port), "-r", "30000", "-i", "0.01"},
				strings.Fields(command)...)...)
			cmd.Env = append(os.Environ(), "REDISCLI_AUTH="+s.PasswordOf(group))
			errtest.Must(s.t, cmd.Start())
			defer cmd.Wait()
		}
		defer cancel()
		waittest.NoError(s.t, time.Minute, func() error {
			var list inspect.ClientList
			s.JSON(&list, "clients", group, "--api", s.api)
			c := list.Clients
			return fleettest.Expect(len(c) == 2 && c[0].Proxy+c[1].Proxy == "p1" && c[0].Connections+c[1].Connections == 2 && c[1].Commands > 0 &&
				len(list.Keys) == 1 && list.Keys[0].Name == "hot" && len(list.Missing) == 0, "%s: %+v", group, list)
		})
	}
}

// checkHTTPS checks that the agent of n3 serves figures only over TLS, and that its certificate is verified.
func (s *site) checkHTTPS() {
	report := s.State().Reports["n3"].Report
	if resp, err := http.Get("http://" + report.HTTP + metrics.UsagePath); err != nil || resp.StatusCode != http.StatusBadRequest {
		s.t.Errorf("in plaintext: %v, %v", resp, err)
	}
	report.HTTPSIssuer = strings.Repeat("0", 64)
	if _, err := metrics.FetchUsage(s.t.Context(), nil, report, ""); err == nil || !strings.Contains(err.Error(), "not from the issuer") {
		s.t.Errorf("with another issuer: %v", err)
	}
}

func (s *site) checkFailover() {
	before, to := s.top("main"), "n3"
	if before.Servers[0].Node == to {
		to = "n1"
	}
	s.Run("failover", "main", "--to", to, "--yes")
	waittest.NoError(s.t, time.Minute, func() error {
		g := s.top("main", "--api", s.api)
		marked := slices.ContainsFunc(g.History.Marks, func(m stats.Mark) bool { return m.Kind == stats.MarkFailover })
		return fleettest.Expect(marked && g.Servers[0].Node == to && g.Total.Keys == 100 && g.History.Start.Equal(before.History.Start),
			"%s", s.Run("top", "main"))
	})
}

func (s *site) checkWatch() {
	cmd := s.Command(s.t.Context(), "top", "--watch", "-o", "json")
	out, err := cmd.StdoutPipe()
	errtest.Must(s.t, err)
	errtest.Must(s.t, cmd.Start())
	lines := bufio.NewScanner(out)
	for range 2 {
		var top inspect.Top
		if lines.Scan(); json.Unmarshal(lines.Bytes(), &top) != nil || len(top.Groups) != 2 {
			s.t.Errorf("an update: %s", lines.Text())
		}
	}
	errtest.Must(s.t, cmd.Process.Signal(os.Interrupt))
	if err := cmd.Wait(); err != nil {
		s.t.Errorf("after an interrupt: %v", err)
	}
}
