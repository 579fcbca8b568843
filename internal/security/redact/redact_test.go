package redact_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/redact"
)

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"the group's master is n1, and the sentinels' views agree":                 "the group's master is n1, and the sentinels' views agree",
		fmt.Sprintf("key %q in slot 7, and %q", "a\"b 'c\n\\", "d"):                "key [removed] in slot 7, and [removed]",
		fmt.Sprintf("key %q in slot 7", "x; its log shows: y"):                     "key [removed][removed]",
		`n1: key "trunca…; n2: key ":1:session" in slot 7`:                         "n1: key [removed]",
		"ERR unknown command 'it's', with args beginning with: 'a\nb' 'c":          "ERR unknown command [removed]",
		"ERR unknown command `a`, with args beginning with: `b`":                   "ERR unknown command [removed]",
		"cannot reach s3://id:se/c?r@et@bucket/x?token=t: refused":                 "cannot reach s3://[removed]@bucket/x?[removed] refused",
		"exits; last log output: card 4111; a; Can't handle RDB format version 12": "exits; last log output: [removed]; Can't handle RDB format version 12",
		"redis 7.0.15 reported: RDB has duplicated key '17' in DB 0":               "redis 7.0.15 reported: RDB has duplicated key[removed]",
		"3 of their commands failed in redis 7.0.15: -ERR secret":                  "3 of their commands failed in redis 7.0.15: [removed]",
		"the server rejected the request (Malformed: Credential=AKIA); check":      "the server rejected the request (Malformed: [removed]",
		`Get "http://consul/v1/kv?recurse=": timeout`:                              `Get "http://consul/[removed]": timeout`,
		"n1\x1b[2J": "n1?[2J",
	} {
		if got := redact.Text(text); got != want {
			t.Errorf("%q becomes\n%q, want\n%q", text, got, want)
		}
	}
}

func TestTextKeepsCausesAndDropsSecrets(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{`group "main" of fleet "shop" has tls = "on"`, ""},
		{`maxmemory is "5", not "6"; reverted appendfsync from "no" to "always"`, ""},
		{`n1 keeps save "", which is not reverted to "900 1"`, ""},
		{`its value is "4111", not "4222"; requirepass is "4711"`, "its value is [removed], not [removed]; requirepass is [removed]"},
		{`cannot save "17"; timeout is "secret"`, "cannot save [removed]; timeout is [removed]"},
		{fmt.Sprintf("key %q", `a group "secret" b`), "key [removed]"},
		{`key "https://shop.example/secret"`, "key [removed]"},
		{"see HTTPS://hooks.example/T0/secret, or http://h:80/ or http://h?secret", "see HTTPS://hooks.example/[removed], or http://h:80/ or http://h/[removed]"},
		{"https://hooks.example/a@secret/b and https://id:se/cret@host", "https://[removed] and https://[removed]"},
		{`Put "https://consul:8501/v1/txn": tls: failed to verify certificate`, `Put "https://consul:8501/[removed]": tls: failed to verify certificate`},
		{"ERR CONFIG SET failed (possibly related to argument 'tls-cert-file') - Unable to update TLS configuration.",
			"ERR CONFIG SET failed (possibly related to argument tls-cert-file) - Unable to update TLS configuration."},
		{"NOPERM User a has no permissions to run the 'config|get' command", "NOPERM User a has no permissions to run the config|get command"},
		{"NOPERM User a has no permissions to access the 'secret' key", "NOPERM User a has no permissions to access the [removed]"},
		{"cannot open 'secret': Permission denied", "cannot open [removed] Permission denied"},
		{"last log output: it rejects maxmemory in its configuration: Bad directive or wrong number of arguments", ""},
		{"last log output: it rejects my-secret in its configuration: Bad directive or wrong number of arguments",
			"last log output: it rejects [removed] in its configuration: Bad directive or wrong number of arguments"},
		{"spec.config.my-secret: redis 7.0.15 does not know this directive",
			"spec.config.[removed]: redis 7.0.15 does not know this directive"},
		{"main: config.timeout: 1 → 2; cannot read /etc/config.toml: EOF", ""},
		{"ERR Unknown option or number of arguments for CONFIG SET - 'secret'",
			"ERR Unknown option or number of arguments for CONFIG SET - [removed]"},
		{"ERR Unsupported CONFIG parameter: secret", "ERR Unsupported CONFIG parameter: [removed]"},
		{`config directive "secret": bad; config directive "hz": bad`, `config directive [removed]: bad; config directive "hz": bad`},
		{"last log output: it rejects xK3secret in its configuration: secret", "last log output: it rejects [removed] in its configuration: [removed]"},
		{"redis-server --version failed: exit status 127: error while loading shared libraries", ""},
	} {
		if got, want := redact.Text(c.text), cmp.Or(c.want, c.text); got != want {
			t.Errorf("%q becomes\n%q, want\n%q", c.text, got, want)
		}
	}
}

func TestInfoAndSlowCommands(t *testing.T) {
	kept := map[string]string{"used_memory_human": "1.5M", "role": "master", "errorstat_OOM": "count=2", "slave0": "ip=n2,state=online",
		"cmdstat_config|get": "calls=1,usec_per_call=0.50"}
	info := map[string]string{"errorstat_SECRET": "count=1", "future_hot_key": "secret"}
	maps.Copy(info, kept)
	redact.Info(info)
	if kept["future_hot_key"] = redact.Removed; !maps.Equal(info, kept) {
		t.Errorf("INFO becomes %v", info)
	}
	if known, renamed := redact.Command("CONFIG", info), redact.Command("SECRET", info); known != "CONFIG" || renamed != redact.Removed {
		t.Errorf("the commands become %s and %s", known, renamed)
	}
}

func TestLog(t *testing.T) {
	const (
		server   = "71:M 03 Jan 2027 06:00:00.000 # "
		sentinel = "72:X 03 Jan 2027 06:00:00.000 # "
		daemon   = `time="2027-01-03T06:00:00.000Z" level=info msg=`
	)
	for _, c := range []struct{ name, log, want string }{
		{"redis.log", server + "Connecting to MASTER 10.0.0.1:6379", ""},
		{"redis.log", server + "Connecting to PRIMARY [fd00::1]:6379", ""},
		{"redis.log", server + "Connection with replica secret lost.", server + "Connection with replica [removed] lost."},
		{"redis.log", server + "DB saved on disk for secret", server + "DB saved on disk[removed]"},
		{"redis.log", server + "4111111111111111\nsecret\n17", server + "[removed]\n[removed]"},
		{"redis.log", server + "Failed opening the temp RDB file x: Permission denied", server + "Failed opening the temp RDB file[removed] Permission denied"},
		{"redis.log", server + "==> db.c:12 'secret' is not true", server + "==> db.c:12"},
		{"redis.log", "redis-server secret(debugCommand+0x1d)[0x55aa]", "(debugCommand+0x1d)[0x55aa]"},
		{"redis.log", sentinel + "+sdown secret\n" + daemon + "secret", sentinel + "[removed]\n[removed]"},
		{"redis.log", server + "Error accepting a client connection: error:0A000086:SSL routines::certificate verify failed (name=secret)",
			server + "Error accepting a client connection[removed] error:0A000086:SSL routines::certificate verify failed"},
		{"redis.log", server + "Unable to AUTH to MASTER: -WRONGPASS secret", server + "Unable to AUTH to MASTER[removed] WRONGPASS"},
		{"redis.log", ">>> 'requirepass secret'\n>>> 'secret'\n>>> 'secret a'", ">>> 'requirepass [removed]'\n[removed]\n>>> '[removed] [removed]'"},
		{"coordinator.log", daemon + `failed error="/my page: exit status 22: T0/secret returned error: 404" receiver=page`,
			daemon + `failed error="/my page: exit status 22: [removed] returned error: 404" receiver=page`},
		{"coordinator.log", daemon + `failed error="page: signal: aborted (core dumped): secret" receiver=page`,
			daemon + `failed error="page: signal: aborted (core dumped): [removed]" receiver=page`},
		{"added", `{"error":"page did not exit within 1s and was killed: secret","level":"warning","msg":"x","receiver":"page","time":"now"}`,
			`{"error":"page did not exit within 1s and was killed: [removed]","level":"warning","msg":"x","receiver":"page","time":"now"}`},
		{"added", `n1-1  | redfleet run: key "secret": x509: certificate is valid for a, not b`,
			"n1-1  | redfleet run: key [removed]: x509: certificate is valid for a, not b"},
		{"sentinel.log", sentinel + "+switch-master main a.example 6379 b.example 6379", ""},
		{"sentinel.log", sentinel + "+set master main 10.0.0.1 6379 auth-pass secret", sentinel + "+set master main 10.0.0.1 6379 auth-pass"},
		{"agent.log", daemon + `"key \"secret\" is large" agent=n1`, daemon + `"key [removed] is large" agent=n1`},
		{"agent.log", `{"level":"info","msg":"key \"secret\"","time":"now"}`, `{"level":"info","msg":"key [removed]","time":"now"}`},
		{"agent.log", "panic: assignment to entry in nil map", ""},
		{"added", "n1-1  | " + daemon + "started\r\n[pod/shop-0-0/redis] redis-shop-6379: " + server + "DB saved on disk\r", "n1-1  | " + daemon + "started\n[pod/shop-0-0/redis] redis-shop-6379: " + server + "DB saved on disk"},
		{"added", "redis-shop-6379: " + daemon + "secret\nsecret | value", "redis-shop-6379: [removed]\n[removed]"},
		{"added", daemon + "started\rredis-shop-6379: " + server + "secret", "[removed]"},
		{"added", server + "a script\n" + daemon + "secret", server + "[removed]\n[removed]"},
	} {
		if c.want == "" {
			c.want = c.log
		}
		if got := redact.Log(c.name, c.log+"\n"); got != c.want+"\n" {
			t.Errorf("in %s, %q becomes\n%q, want\n%q", c.name, c.log, got, c.want+"\n")
		}
	}
}

func TestSpec(t *testing.T) {
	spec := fleet.Spec{Groups: []fleet.GroupSpec{{
		Config: fleet.Directives{"maxmemory": {"2gb"}, "save": {"900 1"}, "maxmemory-policy": {"allkeys-lru"},
			"proc-title-template": {"secret"}, "requirepass": {"4711"}, "search.pin": {"4711"}, "a-secret": {"4711"}},
		Modules:     []string{"rejson", "search KEY secret"},
		Users:       []fleet.UserSpec{{Name: "app", Commands: []string{"+@read", ">secret"}, Keys: []string{"~secret:*", "~*"}, Channels: []string{"&secret"}}},
		DefaultUser: &fleet.DefaultUserSpec{Commands: []string{"-flushall", "+get >secret"}},
	}}}
	redact.Spec(&spec)
	text, err := json.Marshal(spec)
	if err != nil || strings.Contains(string(text), "secret") || strings.Contains(string(text), "4711") {
		t.Errorf("the spec is %s (%v)", text, err)
	}
	for _, kept := range []string{"2gb", "900 1", "allkeys-lru", "rejson", "search [removed]", "+@read", "~*", "-flushall"} {
		if !strings.Contains(string(text), `"`+kept+`"`) {
			t.Errorf("the spec lacks %s: %s", kept, text)
		}
	}
}
