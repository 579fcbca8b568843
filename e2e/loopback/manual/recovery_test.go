//go:build integration

package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const recoveryPage = "operations/disaster-recovery.md"

// TestDisasterRecovery causes each loss and follows its recipe. It fails if a section with a code block has no case.
func TestDisasterRecovery(t *testing.T) {
	t.Parallel()
	recipes := map[string]func(t *testing.T, title string){
		"Replace a dead node":                        replaceDeadNode,
		"Most nodes are lost":                        loseMostNodes,
		"Start without a majority":                   startWithoutMajority,
		"Restore a Consul snapshot":                  restoreSnapshot,
		"Recover without a snapshot":                 recoverWithoutSnapshot,
		"A group record is lost or damaged":          damageGroupRecord,
		"Only the backup store and the key are left": loseAllButBackups,
		"Start a group from an RDB file":             startFromRDB,
	}
	for title, section := range readSections(t, recoveryPage) {
		if len(section.commands()) > 0 && recipes[title] == nil {
			t.Errorf("no test runs the commands of %q", title)
		}
	}
	for title, follow := range recipes {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			follow(t, title)
		})
	}
}

// serving returns a serving fleet on an in-memory Consul, with the recipe open.
func serving(t *testing.T, title string) *shop {
	_, addr := fleettest.StandIn(t)
	s := newShop(t, addr)
	s.serve()
	s.open(recoveryPage, title)
	return s
}

// servingOnConsul is like serving, for recipes that use the consul command.
func servingOnConsul(t *testing.T, title string) *shop {
	s := newShop(t, consultest.StartReal(t))
	s.addToPath(fleettest.Output(t, filepath.Join(root, ".ci", "fetch", "consul")))
	s.serve()
	s.open(recoveryPage, title)
	return s
}

// replaceDeadNode omits the steps for Consul's membership, because all nodes share one Consul agent.
func replaceDeadNode(t *testing.T, title string) {
	s := serving(t, title)
	stopProxy := s.StartProxy(s.KeyFile(), func(c *specfile.ProxyConfig) { c.Name = "n3" })
	s.waitOutput(s.Host(9), "status")
	stopProxy()
	s.lose(3)
	s.StartAgent(4, nil)
	s.waitOutput("n4", "nodes")
	s.runRest()
	s.checkData(1, 2, 4)
}

func loseMostNodes(t *testing.T, title string) {
	s := serving(t, title)
	password := s.PasswordOf("sessions")
	s.lose(2)
	s.lose(3)
	s.run(s.runUntil("(umask"))
	s.StartAgent(4, nil)
	s.StartAgent(5, nil)
	s.writeSpec("n4 n5 n1", s.span("password ="))
	s.runRest()
	s.checkData(1, 4, 5)
	s.checkPassword(password)
}

func startWithoutMajority(t *testing.T, title string) {
	s := serving(t, title)
	s.lose(2)
	s.lose(3)
	errtest.Must(t, s.Units(1).Kill(t.Context(), server))
	c := s.AgentConfig(1)
	config := s.WriteFile("agent.toml", fmt.Sprintf(
		"fleet = %q\nnode = %q\naddress = %q\nkey_file = %q\ndata_dir = %q\nstate_dir = %q\nsupervisor = %q\n",
		c.Fleet, c.Node, c.Address, c.KeyFile, c.DataDir, c.StateDir, c.Supervisor))
	s.waitOutput("no-majority", "fence", string(server), "--wait", "0s", "--config", config)
	s.run(s.runUntil("redfleet fence") + " --config " + config)
	s.checkData(1)
}

func restoreSnapshot(t *testing.T, title string) {
	s := servingOnConsul(t, title)
	s.run("consul snapshot save FILE")
	s.writeSpec("n1 n2 n3", `config = { maxmemory = "100mb" }`)
	s.run("redfleet apply fleet.toml --wait")

	withACLs := s.span("consul snapshot restore") // e2e/machines/deploy runs it unchanged
	s.run(strings.Replace(withACLs, "-token-file shop/tokens/management.token", "", 1))
	s.waitOutput("recovered from the agents for group sessions", "events")
	s.run(s.span("redfleet events"))
	s.runRest()
	s.checkData(1, 2, 3)
	if config, err := s.connect(1).ConfigGet(t.Context(), "maxmemory"); config["maxmemory"] != "104857600" {
		t.Errorf("the change after the snapshot was lost: %v, %v", config, err)
	}
}

// recoverWithoutSnapshot covers Consul without ACLs. e2e/machines/recover covers the steps for tokens.
func recoverWithoutSnapshot(t *testing.T, title string) {
	consul, addr := fleettest.StandIn(t)
	s := newShop(t, addr)
	s.serve()
	s.open(recoveryPage, title)
	password := s.PasswordOf("sessions")
	s.run("mkdir shop; mv fleet.toml shop; cp fleet.key shop")
	consul.LoseAll()
	waittest.For(t, limit, "all agents offer their state", func() bool {
		offers, err := s.Client.Keys(t.Context(), s.Keys.Recoveries())
		return err == nil && len(offers) == 3
	})
	// The remaining commands are for a removed node, and need systemd.
	s.runUntil("systemctl disable")
	s.runUntil("systemctl stop")
	s.checkData(1, 2, 3)
	s.checkPassword(password)
}

func damageGroupRecord(t *testing.T, title string) {
	s := servingOnConsul(t, title)
	password := s.PasswordOf("sessions")
	s.run("consul kv put " + s.Keys.Group("sessions") + " damaged")
	apply := s.runUntil("redfleet apply")
	s.writeSpec("n1 n2 n3", s.span("password ="))
	s.run(apply)
	s.checkData(1, 2, 3)
	s.checkPassword(password)
}

// loseAllButBackups restores into a fleet that shares nothing with the old one, not even its addresses.
func loseAllButBackups(t *testing.T, title string) {
	_, addr := fleettest.StandIn(t)
	s, store := newShop(t, addr), t.TempDir()
	if !t.Run("the old fleet", func(t *testing.T) {
		_, addr := fleettest.StandIn(t)
		old := newShop(t, addr)
		old.serve()
		old.run(fmt.Sprintf("redfleet backup sessions --to %s; cp fleet.key %s/old.key", store, s.dir))
	}) {
		return
	}
	s.open(recoveryPage, title)
	s.substitute("/mnt/backups", store)
	mustContain(t, s.run(s.runUntil("redfleet backup list")), "shop/sessions")
	s.join()
	for _, node := range []string{"n1", "n2", "n3"} {
		s.waitOutput(node, "nodes")
	}
	s.runRest()
	s.checkData(1, 2, 3)
	s.run("redfleet plan fleet.toml --detailed-exitcode")
}

func startFromRDB(t *testing.T, title string) {
	s := serving(t, title)
	s.run(fmt.Sprintf(`REDISCLI_AUTH=$(redfleet credentials show sessions) redis-cli -h %s --rdb backup.rdb`, s.Host(1)))
	errtest.Must(t, s.connect(1).Set(t.Context(), "greeting", "overwritten"))
	s.substitute("-o redfleet -g redfleet", fmt.Sprintf("-o %d -g %d", os.Getuid(), os.Getgid()))
	move := s.runUntil("mv ")
	for node := 1; node <= 3; node++ {
		s.run(strings.ReplaceAll(move, "/var/lib/redfleet", s.AgentConfig(node).DataDir))
	}
	s.substitute("/var/lib/redfleet", s.AgentConfig(2).DataDir)
	s.runRest()
	s.checkData(1, 2, 3)
}
