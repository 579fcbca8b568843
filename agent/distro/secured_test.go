package distro

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/child"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/systemd"
)

// manualInstance starts a TLS-only instance with relative paths. users is the content of users.acl.
func manualInstance(t *testing.T, root pkitest.Pair, lines, users string, args ...string) systemd.Unit {
	t.Helper()
	dir, at := t.TempDir(), fleet.Addr{Host: "127.0.0.1", Port: redistest.FreePort(t, "127.0.0.1")}
	own := root.CA("Example Issuing").Leaf("n1.example.com", at.Host)
	for name, text := range map[string]string{"ca.crt": root.Chain, "n1.crt": own.Chain, "n1.key": own.Key, "users.acl": users} {
		redistest.Write(t, dir, name, []byte(text))
	}
	conf := redistest.Write(t, dir, "redis.conf", fmt.Appendf(nil, "dir %s\nbind %s\nport 0\ntls-port %d\ntls-replication yes\n"+
		"tls-cert-file n1.crt\ntls-key-file n1.key\ntls-ca-cert-file ca.crt\n%s", dir, at.Host, at.Port, lines))
	cmd, ended := exec.CommandContext(t.Context(), "redis-server", append([]string{conf}, args...)...), make(chan struct{})
	errtest.Must(t, child.Start(cmd, func(error) { close(ended) }))
	t.Cleanup(func() { <-ended })
	waittest.NoError(t, waittest.Limit, func() error {
		_, err := redis.Network{}.Over(fleet.TLSMode{Stage: fleet.TLSOn}, root.Config(own)).Certificate(t.Context(), at)
		return err
	})
	return systemd.Unit{Name: fmt.Sprintf("redis-%d.service", at.Port), Running: true, Argv: cmd.Args}
}

func surveyUnits(t *testing.T, key secret.Key, units ...systemd.Unit) []fleet.Unmanaged {
	t.Helper()
	none := func(context.Context, string) (map[string]string, error) { return nil, nil }
	found, err := surveyor{
		Host: "127.0.0.1", Bind: []string{"127.0.0.1"}, DataDir: t.TempDir(), Network: redis.Network{Timeout: waittest.Limit},
		Units:    func(context.Context, ...string) ([]systemd.Unit, error) { return units, nil },
		Defaults: none, Seeds: none, Digest: key.Digest, Shared: func(fleet.Addr) bool { return false },
		Seal: func(p secret.Password) (string, error) { return secret.Encrypt(key.Recipient(), p) },
		Validate: func(_ context.Context, _ string, own fleet.Directives) (engine.Verdict, error) {
			v := engine.Verdict{Settings: map[string]engine.Setting{}}
			for name, values := range own {
				v.Settings[name] = engine.Setting{Value: strings.Join(values, " ")}
			}
			return v, nil
		},
	}.Survey(t.Context())
	if err != nil || len(found) != len(units) {
		t.Fatalf("found %+v, %v", found, err)
	}
	return found
}

// TestSurveySecured checks a server with an aclfile and a sentinel whose password appears only in the server's files.
func TestSurveySecured(t *testing.T) {
	key, _ := secret.GenerateKey()
	root, admin := pkitest.Root(t), secret.Hash("admin-secret")
	master := redistest.FreePort(t, "127.0.0.1")
	found := surveyUnits(t, key,
		manualInstance(t, root, "aclfile users.acl\nmasteruser repl\nmasterauth repl-secret\n", "user default on >admin-secret ~* &* +@all\n"+
			"user app on "+secret.Hash("app-secret")+" >second ~cart:* &news +get\nuser gone off >x +get\nuser repl on >repl-secret +psync\n"),
		manualInstance(t, root, fmt.Sprintf("user default on %s ~* &* +@all\nuser peer on >peer-secret &* +@all\nsentinel monitor m 127.0.0.1 %d 1\n"+
			"sentinel auth-user m repl\nsentinel auth-pass m repl-secret\n", admin, master), "", "--sentinel"))
	server, sentinel := found[0], found[1]
	if len(server.Refused)+len(sentinel.Refused) > 0 || len(server.Users) != 3 || len(sentinel.Users) != 1 {
		t.Fatalf("found %+v", found)
	}
	app, gone, repl := server.Users[0], server.Users[1], server.Users[2]
	hashes, err := key.Decrypt(app.Sealed, "")
	if err != nil || len(hashes.Hashes()) != 2 || !slices.Contains(hashes.Hashes(), secret.Hash("app-secret")) ||
		strings.Join(app.Rules(), " ") != "~cart:* &news -@all +get" || len(gone.Digests) > 0 {
		t.Errorf("the users are %+v, %v", server.Users, err)
	}
	if m := sentinel.Sentinel.Masters[0]; server.Redis.MasterAuth != repl.Digests[0] || m.AuthPass != repl.Digests[0] || m.AuthUser != "repl" {
		t.Errorf("the logins are %+v and %+v", server.Redis, m)
	}
	if server.Password == "" || server.Password != sentinel.Password || server.TLS.PeerTrust != (fleet.PeerTrust{CA: root.Chain, AuthClients: "yes"}) {
		t.Errorf("found %+v", found)
	}
	reported := reportable(found, nil)
	if len(reported[0].Refused) > 0 {
		t.Errorf("the server is refused: %q", reported[0].Refused)
	}
	text, _ := json.Marshal(reported)
	for _, hidden := range []string{"-secret", admin[1:], secret.Hash("app-secret")[1:], "PRIVATE KEY"} {
		if strings.Contains(string(text), hidden) {
			t.Errorf("the report contains %q", hidden)
		}
	}
}

// TestSurveySecuredRefused checks the reason for each setup that a spec cannot express.
func TestSurveySecuredRefused(t *testing.T) {
	key, _ := secret.GenerateKey()
	root := pkitest.Root(t)
	for _, tc := range []struct{ lines, want string }{
		{"user default off\nuser admin on >x ~* +@all\n", "default is disabled"},
		{"user default on " + secret.Hash("x") + " ~* &* +@all\n", "only a hash"},
		{"user default on >x ~cart:* &* +@all\nuser app on >y +get\n", "default is restricted, or"},
		{"user default on >x >y ~* &* +@all\n", "several passwords"},
		{"requirepass x\nuser app on >y ~a +get (~b +set)\n", "has selectors"},
		{"requirepass x\nuser app on nopass +get\n", "(nopass)"},
		{"requirepass x\ntls-replication no\n", "peers in plaintext"},
		{fmt.Sprintf("requirepass x\nport %d\n", redistest.FreePort(t, "127.0.0.1")), "set port 0"},
		{"requirepass x\nunixsocket redis.sock\n", "unix socket"},
		{"requirepass x\ntls-ca-cert-dir .\n", "in one file"},
	} {
		if got := strings.Join(surveyUnits(t, key, manualInstance(t, root, tc.lines, ""))[0].Refused, "; "); !strings.Contains(got, tc.want) {
			t.Errorf("%q: %q, want %q", tc.lines, got, tc.want)
		}
	}
	if got := unsavedTLS(settings{}, map[string]string{"tls-port": "6380"}); len(got) == 0 {
		t.Error("a TLS port that was opened with CONFIG SET is accepted")
	}
}

// TestAdviceOnUsers runs the commands in each refusal, after which the instance must be accepted.
func TestAdviceOnUsers(t *testing.T) {
	const admin = "user admin on >x ~* &* +@all\n"
	key, _ := secret.GenerateKey()
	root := pkitest.Root(t)
	refusals := func(u systemd.Unit) string { return strings.Join(surveyUnits(t, key, u)[0].Refused, "; ") }
	fill := strings.NewReplacer("PASSWORD", "chosen", " USER ", " app ")
	for _, tc := range []struct{ lines, aclfile string }{
		{admin + "user default off\n", ""},
		{"aclfile users.acl\n", admin + "user default off nopass -@all\n"},
		{admin + "user default on nopass +ping\n", ""},
		{admin + "requirepass chosen\nuser default on >chosen ~a &* +@all (~b +set)\n", ""},
		{admin + "requirepass y\nuser app on >y ~a +get (~b +set)\n", ""},
		{admin + "requirepass y\nuser app on nopass +get\n", ""},
		{admin + "requirepass y\nuser default on >y >chosen ~* &* +@all\n", ""},
		{admin + "requirepass y\nuser default on >y ~* &* +@all -keys -role -del\n", ""},
	} {
		unit := manualInstance(t, root, tc.lines, tc.aclfile)
		found := surveyUnits(t, key, unit)[0]
		commands := regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(strings.Join(found.Refused, "; "), -1)
		c := goredis.NewClient(&goredis.Options{Addr: found.Addr.String(), Username: "admin", Password: "x",
			TLSConfig: root.Config(root.Leaf("admin", "")), ReadTimeout: waittest.Limit, DialTimeout: waittest.Limit})
		for _, command := range commands {
			var args []any
			for word := range strings.FieldsSeq(fill.Replace(command[1])) {
				args = append(args, word)
			}
			if err := c.Do(t.Context(), args...).Err(); err != nil && (command[1] != "ACL SAVE" || tc.aclfile != "") {
				t.Errorf("%q: %s: %v", tc, command[1], err)
			}
		}
		if _ = c.Close(); len(commands) == 0 || refusals(unit) != "" {
			t.Errorf("%q: after following %q: %q", tc, found.Refused, refusals(unit))
		}
	}
	advice := refusals(manualInstance(t, root, admin+"user default off\n", "", "--sentinel"))
	lines := admin
	for _, line := range regexp.MustCompile(`'(.*?)'`).FindAllStringSubmatch(advice, -1) {
		lines += fill.Replace(line[1]) + "\n"
	}
	found := surveyUnits(t, key, manualInstance(t, root, lines, "", "--sentinel"))[0]
	if len(found.Refused) > 0 || found.Password == "" {
		t.Errorf("a sentinel, after following %q: %+v", advice, found)
	}
}

// TestUnsavedUsers checks that a move cannot bring back a deleted user, or an earlier state of the user default.
func TestUnsavedUsers(t *testing.T) {
	live := map[string]string{"default": "on sanitize-payload " + secret.Hash("x") + " ~* &* +@all", "app": "on +get"}
	for line, refused := range map[string]bool{
		"default " + live["default"]:                    false,
		"default on >x allcommands allkeys allchannels": false,
		"app off":                               false,
		"legacy on nopass ~* +@all":             true,
		"default off >x ~* &* +@all":            true,
		"default >x ~* &* +@all":                true,
		"default on nopass ~* &* +@all":         true,
		"default on >old ~* &* +@all":           true,
		"default on >x ~* &* +@all -@dangerous": true,
	} {
		set := settings{lines: []redisconf.Directive{{Name: "user", Args: strings.Fields(line)}}}
		var u fleet.Unmanaged
		s := surveyor{Seal: func(secret.Password) (string, error) { return "", nil }}
		_, err := s.users(t.Context(), listedUsers(live), set, &u)
		if err != nil || strings.Contains(strings.Join(u.Refused, "; "), "its file would undo") != refused {
			t.Errorf("user %s: %q, %v", line, u.Refused, err)
		}
	}
}

type listedUsers map[string]string

func (l listedUsers) Users(context.Context) (map[string]string, error) { return maps.Clone(l), nil }
