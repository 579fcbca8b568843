//go:build long

package users

import (
	"crypto/tls"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const waitLimit = time.Minute

// site is a fleet with group main, driven through the CLI.
type site struct {
	*fleettest.Rig
	t       *testing.T
	standIn *devconsultest.Server
	// tls configures the test's clients; nil means plaintext.
	tls *tls.Config
	// engine, group and users are TOML fragments of the spec.
	engine, group string
	users         map[string]string
}

// newSite starts four nodes with these engines alongside Debian's.
func newSite(t *testing.T, nets *fleettest.Nets, engines ...string) *site {
	standIn, address := fleettest.StandIn(t)
	s := &site{Rig: fleettest.RigOf(fleettest.New(t, nets, address)), t: t, standIn: standIn, engine: `"redis"`}
	s.ForgetGap = time.Second
	s.StartCoordinator(1, nil)
	s.StartAgents(4, engines...)
	return s
}

// inSpec converts a .ci/engines name to spec syntax.
func inSpec(engine string) string {
	name, version, _ := strings.Cut(engine, "-")
	return fmt.Sprintf("{ name = %q, version = %q }", name, version)
}

func (s *site) spec() string {
	text := fmt.Sprintf("[[group]]\nname = \"main\"\nengine = %s\n%s\n", s.engine, s.group)
	for _, name := range slices.Sorted(maps.Keys(s.users)) {
		text += fmt.Sprintf("[[group.user]]\nname = %q\n%s\n", name, s.users[name])
	}
	return s.WriteSpec("%s", text)
}

// apply applies the spec and checks that no changes remain.
func (s *site) apply(more ...string) {
	s.t.Helper()
	s.Run(append([]string{"apply", s.spec(), "--yes", "--soak", "1s", "--wait", "--timeout", "3m"}, more...)...)
	s.Run("plan", s.spec(), "--detailed-exitcode")
}

type login struct{ user, password string }

func (s *site) login(user string) login {
	return login{user, s.Run("credentials", "show", "main", "--user", user)}
}

func (s *site) root() login { return login{"default", s.Password()} }

// send returns an instance's reply or error as text.
func (s *site) send(at fleet.Addr, as login, command ...any) string {
	c := goredis.NewClient(&goredis.Options{Addr: at.String(), Username: as.user, Password: as.password, Protocol: 2, MaxRetries: -1, DialerRetries: 1, DisableIdentity: true, TLSConfig: s.tls})
	defer c.Close()
	answer, err := c.Do(s.t.Context(), command...).Result()
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(answer)
}

// wantReply checks that each instance's reply contains text.
func (s *site) wantReply(on []fleet.Addr, as login, text string, command ...any) {
	s.t.Helper()
	for _, at := range on {
		if answer := s.send(at, as, command...); !strings.Contains(answer, text) {
			s.t.Fatalf("%s answers %v of %s without %q: %s", at, command, as.user, text, answer)
		}
	}
}

// instances returns the instances of kind that should be running.
func (s *site) instances(kind fleet.Kind) (all []fleet.Addr) {
	s.t.Helper()
	state := s.State()
	for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
		for _, g := range state.Goals[node].Instances {
			if g.Kind == kind && g.Assigned == fleet.Running {
				all = append(all, g.Addr)
			}
		}
	}
	return all
}

func (s *site) servers() []fleet.Addr   { return s.instances(fleet.KindRedis) }
func (s *site) sentinels() []fleet.Addr { return s.instances(fleet.KindSentinel) }

// checkSameUsers checks that all instances of a kind have exactly the spec's users, with identical
// permissions and working passwords.
func (s *site) checkSameUsers(step string) {
	s.t.Helper()
	s.WaitServing(waitLimit)
	for _, all := range [][]fleet.Addr{s.servers(), s.sentinels()} {
		for _, at := range all {
			if first, list := s.acl(all[0]), s.acl(at); first != list {
				s.t.Fatalf("after %s %s has\n%s\nand %s has\n%s", step, all[0], first, at, list)
			}
			names := slices.DeleteFunc(strings.Fields(strings.Trim(s.send(at, s.root(), "ACL", "USERS"), "[]")), func(name string) bool {
				return name == "default" || strings.HasPrefix(name, fleet.OwnPrefix)
			})
			if want := slices.Sorted(maps.Keys(s.users)); !slices.Equal(names, want) {
				s.t.Fatalf("after %s %s has the users %v, want %v", step, at, names, want)
			}
		}
	}
	all := slices.Concat(s.servers(), s.sentinels())
	for name := range s.users {
		s.wantReply(all, s.login(name), "PONG", "PING")
	}
	s.t.Logf("users step=%s users=%d instances=%d same=true", step, len(s.users), len(all))
}

// acl returns an instance's users with their rules expanded to single commands, because Redis 7.0
// processes can print equal permissions differently.
func (s *site) acl(at fleet.Addr) string {
	words := func(command ...any) []string {
		return strings.Fields(strings.Trim(s.send(at, s.root(), command...), "[]"))
	}
	commands := words("COMMAND", "LIST")
	commands = slices.DeleteFunc(slices.Clone(commands), func(c string) bool {
		return slices.ContainsFunc(commands, func(sub string) bool { return strings.HasPrefix(sub, c+"|") })
	})
	named := func(rule string) []string {
		if category, is := strings.CutPrefix(rule, "@"); is && category != "all" {
			return words("ACL", "CAT", category)
		}
		return slices.DeleteFunc(slices.Clone(commands), func(c string) bool { return rule != "@all" && c != rule && !strings.HasPrefix(c, rule+"|") })
	}
	var users []string
	for user := range strings.SplitSeq(strings.Join(words("ACL", "LIST"), " "), " user ") {
		has := map[string]bool{}
		for rule := range strings.FieldsSeq(user) {
			if rule[0] != '+' && rule[0] != '-' {
				has[rule] = rule != "sanitize-payload" // the default, which a user loaded from a file may omit
				continue
			}
			for _, c := range named(rule[1:]) {
				has["+"+c] = rule[0] == '+' && slices.Contains(commands, c)
			}
		}
		maps.DeleteFunc(has, func(_ string, has bool) bool { return !has })
		users = append(users, strings.Join(slices.Sorted(maps.Keys(has)), " "))
	}
	return strings.Join(users, "\n")
}

// node returns the node number for an address.
func (s *site) node(at fleet.Addr) int {
	return 1 + slices.Index([]string{s.Host(1), s.Host(2), s.Host(3), s.Host(4)}, at.Host)
}

func (s *site) kill(kind fleet.Kind, at fleet.Addr) {
	s.t.Helper()
	errtest.Must(s.t, s.Units(s.node(at)).Kill(s.t.Context(), fleet.NewInstanceID(kind, "main", at.Port)))
}

// recover wipes Consul and rebuilds the records from the agents.
func (s *site) recover() {
	s.t.Helper()
	s.standIn.LoseAll()
	waittest.For(s.t, waitLimit, "the agents offer what they keep", func() bool { return s.Try("recover", "--yes").Code == 0 })
}

// proxy starts a proxy that has the proxy key but not the group password.
func (s *site) proxy() fleet.Addr {
	key := filepath.Join(s.Dir, "proxy.key")
	s.Run("key", "proxy", key)
	s.StartProxy(key, func(c *specfile.ProxyConfig) { c.Notice = fleet.Duration(time.Millisecond) })
	at := fleet.Addr{Host: s.Host(9), Port: fleet.DefaultPort + fleet.ProxyOffset}
	waittest.For(s.t, waitLimit, "the proxy listens", func() bool { return !strings.Contains(s.send(at, login{}, "PING"), "refused") })
	s.WaitState("the proxy reports the group", func(state fleet.State) bool { return len(state.Proxies["p1"].Report.Groups) > 0 })
	return at
}
