//go:build long

package users

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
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
	"github.com/redfleet/redfleet/internal/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/proxy"
	"github.com/redfleet/redfleet/internal/specfile"
)

const patience = time.Minute

// site is a fleet with group main, driven through the CLI.
type site struct {
	*fleettest.Fleet
	t       *testing.T
	program string
	standIn *devconsul.Server
	agents  map[int]*fleettest.Daemon
	// tls configures the test's clients; nil means plaintext.
	tls *tls.Config
	// engine, group and users are TOML fragments of the spec.
	engine, group string
	users         map[string]string
}

// newSite starts four nodes with these engines alongside Debian's.
func newSite(t *testing.T, nets *fleettest.Nets, engines ...string) *site {
	standIn, address := fleettest.StandIn(t)
	s := &site{Fleet: fleettest.New(t, nets, address), t: t, standIn: standIn, program: filepath.Join(t.TempDir(), "redfleet"), agents: map[int]*fleettest.Daemon{}, engine: `"redis"`}
	if err := prebuilt.Install(s.program); err != nil {
		t.Fatal(err)
	}
	s.ForgetGap = time.Second
	s.StartCoordinator(1, nil)
	for i := 1; i <= 4; i++ {
		for _, name := range engines {
			s.PutEngine(i, name)
		}
		s.agents[i] = s.StartAgent(i, nil)
	}
	return s
}

// inSpec converts a .ci/engines name to spec syntax.
func inSpec(engine string) string {
	name, version, _ := strings.Cut(engine, "-")
	return fmt.Sprintf("{ name = %q, version = %q }", name, version)
}

// try runs a command and returns its stdout, plus stderr on failure.
func (s *site) try(args ...string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), s.program, append(args, "--fleet", s.Name, "--consul", s.Consul)...)
	var said strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), "REDFLEET_KEY_FILE="+s.KeyFile()), &said
	out, err := cmd.Output()
	if err != nil {
		return string(out) + said.String(), err
	}
	return strings.TrimSpace(string(out)), nil
}

func (s *site) run(args ...string) string {
	s.t.Helper()
	out, err := s.try(args...)
	if err != nil {
		s.t.Fatalf("redfleet %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// fails checks that a command fails with words in its output.
func (s *site) fails(words string, args ...string) {
	s.t.Helper()
	if out, err := s.try(args...); err == nil || !strings.Contains(strings.Join(strings.Fields(out), " "), words) {
		s.t.Fatalf("redfleet %s: %v; want it to fail with %q:\n%s", strings.Join(args, " "), err, words, out)
	}
}

func (s *site) file(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.Dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s *site) spec() string {
	text := fmt.Sprintf("[fleet]\nname = %q\n[[group]]\nname = \"main\"\nengine = %s\n%s\n", s.Name, s.engine, s.group)
	for _, name := range slices.Sorted(maps.Keys(s.users)) {
		text += fmt.Sprintf("[[group.user]]\nname = %q\n%s\n", name, s.users[name])
	}
	return s.file("spec.toml", text)
}

// apply applies the spec and checks that no changes remain.
func (s *site) apply(more ...string) {
	s.t.Helper()
	s.run(append([]string{"apply", s.spec(), "--yes", "--soak", "1s", "--wait", "--timeout", "3m"}, more...)...)
	s.run("plan", s.spec(), "--detailed-exitcode")
}

type login struct{ user, password string }

func (s *site) login(user string) login {
	return login{user, s.run("credentials", "show", "main", "--user", user)}
}

func (s *site) root() login { return login{"default", s.Password()} }

// ask returns an instance's reply or error as text.
func (s *site) ask(at fleet.Addr, as login, command ...any) string {
	c := goredis.NewClient(&goredis.Options{Addr: at.String(), Username: as.user, Password: as.password, Protocol: 2, MaxRetries: -1, DialerRetries: 1, DisableIdentity: true, TLSConfig: s.tls})
	defer c.Close()
	answer, err := c.Do(s.t.Context(), command...).Result()
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(answer)
}

// says checks that each instance's reply contains text.
func (s *site) says(on []fleet.Addr, as login, text string, command ...any) {
	s.t.Helper()
	for _, at := range on {
		if answer := s.ask(at, as, command...); !strings.Contains(answer, text) {
			s.t.Fatalf("%s answers %v of %s without %q: %s", at, command, as.user, text, answer)
		}
	}
}

// instances returns the instances of kind that should be running.
func (s *site) instances(kind fleet.Kind) (all []fleet.Addr) {
	s.t.Helper()
	w, err := s.World(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	for _, node := range slices.Sorted(maps.Keys(w.Goals)) {
		for _, g := range w.Goals[node].Instances {
			if g.Kind == kind && g.Assigned == fleet.Running {
				all = append(all, g.Addr)
			}
		}
	}
	return all
}

func (s *site) servers() []fleet.Addr   { return s.instances(fleet.KindRedis) }
func (s *site) sentinels() []fleet.Addr { return s.instances(fleet.KindSentinel) }

// alike checks that all instances of a kind have exactly the spec's users, with identical
// permissions and working passwords.
func (s *site) alike(step string) {
	s.t.Helper()
	s.WaitServing(patience)
	for _, all := range [][]fleet.Addr{s.servers(), s.sentinels()} {
		for _, at := range all {
			if first, list := s.acl(all[0]), s.acl(at); first != list {
				s.t.Fatalf("after %s %s has\n%s\nand %s has\n%s", step, all[0], first, at, list)
			}
			names := slices.DeleteFunc(strings.Fields(strings.Trim(s.ask(at, s.root(), "ACL", "USERS"), "[]")), func(name string) bool {
				return name == "default" || strings.HasPrefix(name, fleet.OwnPrefix)
			})
			if want := slices.Sorted(maps.Keys(s.users)); !slices.Equal(names, want) {
				s.t.Fatalf("after %s %s has the users %v, want %v", step, at, names, want)
			}
		}
	}
	all := slices.Concat(s.servers(), s.sentinels())
	for name := range s.users {
		s.says(all, s.login(name), "PONG", "PING")
	}
	s.t.Logf("users step=%s users=%d instances=%d same=true", step, len(s.users), len(all))
}

// acl returns an instance's users with their rules expanded to single commands, because Redis 7.0
// processes can print equal permissions differently.
func (s *site) acl(at fleet.Addr) string {
	words := func(command ...any) []string {
		return strings.Fields(strings.Trim(s.ask(at, s.root(), command...), "[]"))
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

func (s *site) until(what string, ok func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("not within %s: %s", patience, what)
		}
	}
}

// node returns the node number for an address.
func (s *site) node(at fleet.Addr) int {
	return 1 + slices.Index([]string{s.Host(1), s.Host(2), s.Host(3), s.Host(4)}, at.Host)
}

func (s *site) kill(kind fleet.Kind, at fleet.Addr) {
	s.t.Helper()
	if err := s.Units(s.node(at)).Kill(s.t.Context(), fleet.NewInstanceID(kind, "main", at.Port)); err != nil {
		s.t.Fatal(err)
	}
}

// recover wipes Consul and rebuilds the records from the agents.
func (s *site) recover() {
	s.t.Helper()
	s.standIn.LoseAll()
	s.until("the agents offer what they keep", func() bool { _, err := s.try("recover", "--yes"); return err == nil })
}

// proxy starts a proxy that has the proxy key but not the group password.
func (s *site) proxy() fleet.Addr {
	key := filepath.Join(s.Dir, "proxy.key")
	s.run("key", "proxy", key)
	c := specfile.ProxyConfig{Fleet: s.Name, Name: "p1", Address: s.Host(9), StateDir: s.t.TempDir(), Consul: specfile.ConsulConfig{Address: s.Consul},
		Notice: fleet.Duration(time.Millisecond), KeyFile: key}.WithDefaults()
	ctx, cancel := context.WithCancel(s.t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := proxy.Run(ctx, proxy.Options{Config: c, Log: s.Logger("proxy")})
		ended <- err
	}()
	s.t.Cleanup(func() { cancel(); <-ended })
	at := fleet.Addr{Host: c.Address, Port: fleet.DefaultPort + fleet.ProxyOffset}
	s.until("the proxy listens", func() bool { return !strings.Contains(s.ask(at, login{}, "PING"), "refused") })
	return at
}
