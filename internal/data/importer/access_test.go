//go:build integration || long

package importer

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

var stopped = CutOver{Pause: usual.Pause, WritersStopped: true}

func library(name, function string) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%s', function() return '%[1]s' end)", name, function)
}

func disabled(commands ...string) (lines []string) {
	for _, c := range commands {
		lines = append(lines, "rename-command "+c+` ""`)
	}
	return lines
}

// refusedEarly runs an import with --overwrite that has to fail while the group still has its own key.
func (s *scene) refusedEarly(words ...string) string {
	s.t.Helper()
	s.Overwrite = true
	s.new.Set(s.t.Context(), "own", 1, 0)
	_, err := Run(s.t.Context(), s.Options)
	for _, w := range words {
		refusedWith(s.t, err, w)
	}
	if s.new.Exists(s.t.Context(), "own").Val() != 1 {
		s.t.Fatalf("the group was emptied before: %v", err)
	}
	s.t.Log(err)
	return err.Error()
}

func (s *scene) imports() Result {
	s.t.Helper()
	r, err := Run(s.t.Context(), s.Options)
	if err != nil {
		s.t.Fatal(err)
	}
	s.equal(s.old, s.new)
	return r
}

func (s *scene) loginAs(rules string) {
	s.run("ACL SETUSER reader on >secret " + rules)
	s.From.User, s.From.Password = "reader", "secret"
}

func (s *scene) run(line string) {
	s.t.Helper()
	var args []any
	for word := range strings.FieldsSeq(line) {
		args = append(args, word)
	}
	s.do(args...)
}

func TestReadOnlyUserImports(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.loginAs("~* +@read +@connection +info")
	s.CutOver = &stopped
	s.imports()
}

func TestSuggestedACLLineIsSufficient(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rules, want string
		how         CutOver
		config      []string
	}{
		"no permissions": {rules: "", want: "+client|tracking", how: usual},
		"no cut-over": {rules: "~* +@all -@admin",
			want: "reader +client|pause +client|unpause +config|get +config|set\n", how: usual},
		"functions":       {rules: "~* +@read +@connection +info", want: "reader +function|list", how: stopped},
		"some keys":       {rules: "~k* +@all", want: "reader ~*", how: usual},
		"other databases": {rules: "~* +@all -select", want: "reader +select", how: usual},
		"comparison of values": {rules: "~* +info +scan +dump", want: "+@read",
			how: stopped, config: disabled("CLIENT")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScene(t, c.config...)
			s.do("FUNCTION", "LOAD", library("lib", "one"))
			s.run("MOVE k1 3")
			s.loginAs(c.rules)
			s.CutOver = &c.how
			message := s.refusedEarly(`user "reader" lacks permissions`, c.want)
			if strings.Contains(message, "password") {
				t.Error(message)
			}
			s.run(regexp.MustCompile(`ACL SETUSER.*`).FindString(message))
			s.imports()
			s.equal(inDatabase(t, s.From.Addr, 3), inDatabase(t, s.To.Addrs[0], 3))
		})
	}
}

func TestPermissionRevokedDuringImport(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.loginAs("~* +@all")
	s.CutOver = &usual
	s.Hook = func(_ context.Context, l effect.Label, _ effect.Point) error {
		if l == LabelCopy {
			s.run("ACL SETUSER reader -info")
		}
		return nil
	}
	_, err := Run(t.Context(), s.Options)
	refusedWith(t, err, "NOPERM")
	if strings.Contains(err.Error(), "password") {
		t.Error(err)
	}
}

func TestDisabledCommands(t *testing.T) {
	t.Parallel()
	const many = "CLIENT CONFIG FUNCTION SELECT CLUSTER DEBUG MEMORY ROLE COMMAND PEXPIRETIME"
	for _, commands := range []string{"HELLO", many} {
		t.Run(commands[:5], func(t *testing.T) {
			t.Parallel()
			s := newScene(t, disabled(strings.Fields(commands)...)...)
			s.refusedEarly("CLIENT TRACKING", "--cut-over --writers-stopped")
			s.CutOver = &stopped
			s.imports()
		})
	}
	for _, command := range []string{"DUMP", "SCAN", "INFO"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			s := newScene(t, "rename-command "+command+" hidden")
			s.refusedEarly("does not allow "+command, "RDB file")
		})
	}
}

func TestUntrackedWriteIsNoticed(t *testing.T) {
	t.Parallel()
	s := newScene(t, disabled("CLIENT")...)
	s.CutOver = &stopped
	s.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
		if l == LabelCopy && at == effect.After {
			s.run("SET k1 changed")
			s.run("SAVE") // resets the write counter
		}
		return nil
	}
	_, err := Run(t.Context(), s.Options)
	refusedWith(t, err, "written to during the copy")
	refusedWith(t, err, `"k1"`)
}

func TestSnapshotDoesNotHideAWrite(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.run("SAVE")
	s.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
		if l == LabelLast && at == effect.After {
			s.old.Set(t.Context(), "k1", "changed", 0)
			s.old.Save(t.Context())
		}
		return nil
	}
	s.follow()
	_, err := RequestCutOver(t.Context(), s.To, stopped)
	refusedWith(t, err, "stop all its writers first")
}

func TestRefusalsBeforeTheGroupIsEmptied(t *testing.T) {
	t.Parallel()
	for want, prepare := range map[string]func(*scene){
		"stop all its writers first": func(s *scene) { s.write() },
		"maxmemory leaves only": func(s *scene) {
			s.do("SETRANGE", "large", 8<<20, "x")
			s.new.ConfigSet(s.t.Context(), "maxmemory", "6mb")
		},
		`the value of "large"`: func(s *scene) {
			s.do("SETRANGE", "large", 2<<20, "x")
			s.new.ConfigSet(s.t.Context(), "proto-max-bulk-len", "1mb")
		},
		"only partial data": func(s *scene) { s.run("SET redfleet:copy:unfinished something") },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s := newScene(t, append(disabled("MEMORY"), "rdbcompression no")...)
			s.CutOver = &stopped
			prepare(s)
			s.refusedEarly(want)
		})
	}
}

func TestFunctionLibrariesFollowTheSource(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	for name, function := range map[string]string{"v1": "price", "a": "one", "b": "two", "dropped": "three"} {
		s.do("FUNCTION", "LOAD", library(name, function))
	}
	s.follow()
	s.run("FUNCTION FLUSH")
	want := map[string]string{"price": "v2", "two": "a", "one": "b"}
	for function, name := range want {
		s.do("FUNCTION", "LOAD", library(name, function))
	}
	s.cutOver(usual)
	want["three"] = ""
	for function, name := range want {
		if got, err := s.new.FCall(t.Context(), function, nil).Text(); got != name {
			t.Errorf("%s is of library %q, want %q: %v", function, got, name, err)
		}
	}
}

func TestDisabledFunctionsAreReported(t *testing.T) {
	t.Parallel()
	s := newScene(t, "rename-command FUNCTION hidden")
	s.do("hidden", "LOAD", library("lib", "one"))
	s.CutOver = &usual
	if r := s.imports(); !strings.Contains(fmt.Sprint(r.Warnings), "function libraries (1) are not imported") {
		t.Errorf("%q", r.Warnings)
	}
}

func TestClusterSourceWithRestrictedUser(t *testing.T) {
	t.Parallel()
	s := newEmptyScene(t, "cluster-enabled yes", fmt.Sprint("cluster-port ", redistest.FreePort(t, "127.0.0.1")))
	s.run("CLUSTER ADDSLOTSRANGE 0 16383")
	waittest.For(t, waittest.Limit, "the cluster is up",
		func() bool { return s.old.Get(t.Context(), "k").Err().Error() == "redis: nil" })
	keytest.Fill(t, s.old, "k", 50)
	s.loginAs("~* +@read +ping +info")
	s.CutOver = &stopped
	s.refusedEarly("ACL SETUSER reader +cluster|nodes")
	s.run("ACL SETUSER reader +cluster|nodes")
	s.imports()
}

// hideKeyCounts starts a proxy that makes the key counts in INFO unreadable, and returns its port.
func hideKeyCounts(t *testing.T, server string) int {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	relay := func(client net.Conn) {
		defer client.Close()
		upstream, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		go func() { io.Copy(upstream, client); upstream.Close() }()
		for lines := bufio.NewReader(upstream); err == nil; {
			var line string
			line, err = lines.ReadString('\n')
			io.WriteString(client, strings.Replace(line, "db0:", "xxx:", 1))
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go relay(client)
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}

func TestSourceWithoutKeyCountsIsRefused(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.From.Addr.Port, s.CutOver = hideKeyCounts(t, s.From.Addr.String()), &stopped
	s.refusedEarly("keys that INFO does not report")
}
