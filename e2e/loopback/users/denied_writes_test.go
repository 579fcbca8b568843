//go:build long

package users

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestDeniedWritesMatchTheEngineLong compares redfleet's reading of ACL rules with the engine's.
func TestDeniedWritesMatchTheEngineLong(t *testing.T) {
	t.Parallel()
	server, _ := redistest.Serve(t, t.TempDir(), "")
	all := fleet.UserList{Default: fleet.DefaultRules{"-@all"}}.DeniedWrites()
	categories := server.Client.Do(t.Context(), "ACL", "CAT").Val().([]any)
	for _, name := range append(categories, "all") {
		rules := fleet.DefaultRules{"+@all", fmt.Sprint("-@", name)}
		listed, _ := server.Client.Do(t.Context(), "ACL", "CAT", name).StringSlice()
		want := slices.DeleteFunc(slices.Clone(all), func(command string) bool {
			return name != "all" && !slices.Contains(listed, command)
		})
		if got := (fleet.UserList{Default: rules}).DeniedWrites(); !slices.Equal(got, want) {
			t.Errorf("%s denies %s, and the engine has %s", rules, got, want)
		}
	}
}

// coldStart kills every server and agent, and starts the agents again.
func (s *site) coldStart() {
	servers := s.servers()
	for n := 1; n <= 3; n++ {
		s.PowerOff(n)
	}
	for n := 1; n <= 3; n++ {
		s.Agents[n] = s.StartAgent(n, nil)
	}
	for _, at := range servers {
		s.eventually(at, s.root(), "no permissions", "ACL", "DRYRUN", "default", "FLUSHDB")
	}
	s.WaitServing(waitLimit)
}

// TestDeniedWriteIsNotUndoneLong replaces a database in one transaction, and then denies FLUSHDB.
func TestDeniedWriteIsNotUndoneLong(t *testing.T) {
	for name, rewrites := range map[string]bool{"after the rewrite": true, "during the rewrite": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, &fleettest.Nets{})
			const ops = "\nuser = [{ name = \"ops\", commands = [%q], keys = [\"~*\"] }]"
			s.group = three + sentinel + fmt.Sprintf(ops, "+@all")
			s.apply()
			master := s.WaitServing(waitLimit).Master.Addr
			c := goredis.NewClient(&goredis.Options{Addr: master.String(), Password: s.Password()})
			defer c.Close()
			errtest.Must(t, c.RPush(t.Context(), "jobs", "flushed").Err())
			tx := c.TxPipeline()
			tx.FlushDB(t.Context())
			tx.Set(t.Context(), "price", 3, 0)
			errtest.Must(t, errOf(tx.Exec(t.Context())))
			bases := map[fleet.Addr]int64{}
			for _, at := range s.servers() {
				s.eventually(at, s.root(), "3", "GET", "price")
				s.eventually(at, s.root(), "aof_rewrite_in_progress:0", "INFO", "persistence")
				if bases[at] = s.aofBase(at); !rewrites {
					s.wantReply([]fleet.Addr{at}, s.root(), "OK", "CONFIG", "SET", "rdb-key-save-delay", 2_000_000_000)
				}
			}

			s.group += defaultUser("+@all -flushdb")
			s.Fails(`user "ops" may run flushdb`, "apply", s.spec(), "--yes")
			s.group = three + sentinel + fmt.Sprintf(ops, "+@all -flushdb") + defaultUser("+@all -flushdb")
			s.apply()
			for at, base := range bases {
				if rewrites {
					waittest.For(t, waitLimit, "the AOF is rewritten", func() bool { return s.aofBase(at) != base })
					continue
				}
				s.eventually(at, s.root(), "aof_rewrite_in_progress:1", "INFO", "persistence")
				s.wantReply([]fleet.Addr{at}, s.root(), "OK", "CONFIG", "SET", "rdb-key-save-delay", 0) // its child keeps the delay
				s.wantReply([]fleet.Addr{at}, s.root(), "OK", "CONFIG", "REWRITE")
			}
			s.coldStart()
			for at := range bases {
				s.eventually(at, s.root(), "[price]", "KEYS", "[jp]*")
			}
			if events := s.Run("events"); strings.Contains(events, "skipped a write") {
				t.Error(events)
			}
		})
	}
}

func (s *site) aofBase(at fleet.Addr) int64 {
	dir := apply.Dir(s.AgentConfig(s.node(at)).DataDir, fleet.NewInstanceID(fleet.KindRedis, "main", at.Port))
	files, _ := rdb.Inspect(dir, rdb.DefaultNames())
	_, base, _ := files.AOFExtent()
	return base
}

// TestFailuresInTheAOFDoNotStopTheGroupLong has the AOF of an existing group, in which a named user ran a denied write.
func TestFailuresInTheAOFDoNotStopTheGroupLong(t *testing.T) {
	t.Parallel()
	s := newSite(t, &fleettest.Nets{})
	s.group = three + sentinel + defaultUser("+@all -flushdb")
	s.apply()
	through := s.proxy()
	s.group += "\ndurability = \"synchronous\""
	s.apply()
	s.eventually(through, s.root(), "OK", "SET", "price", 2)
	for _, at := range s.servers() {
		waittest.For(t, waitLimit, "the first rewrite is recorded", func() bool { return s.aofLacks(at) != "" })
	}
	admin := s.admin()
	master := s.WaitServing(waitLimit).Master.Addr
	c := goredis.NewClient(&goredis.Options{Addr: master.String(), Username: admin.user, Password: admin.password})
	defer c.Close()
	tx := c.TxPipeline()
	tx.FlushDB(t.Context())
	tx.Set(t.Context(), "price", 3, 0)
	errtest.Must(t, errOf(tx.Exec(t.Context())))
	s.eventually(through, s.root(), "3", "GET", "price")

	s.coldStart()
	s.eventually(through, s.root(), "OK", "SET", "price", 4)
	s.WaitServing(waitLimit)
	s.Run("failover", "main", "--yes")
	events := strings.Join(strings.Fields(s.Run("events")), " ")
	if strings.Contains(events, "skipped a write from its master") || !strings.Contains(events, "skipped a write when it loaded its AOF") {
		t.Error(events)
	}
}

func (s *site) aofLacks(at fleet.Addr) string {
	var m converge.Memory
	store, err := state.OpenExisting(s.AgentConfig(s.node(at)).StateDir)
	errtest.Must(s.t, err)
	_, _ = store.Instance(fleet.NewInstanceID(fleet.KindRedis, "main", at.Port), &m)
	return m.AOFLacks
}
