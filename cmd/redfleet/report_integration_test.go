//go:build integration || long

package main

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/internal/version"
)

// report returns the lab's archive, which must not contain the group's password or the fleet key either.
func (l *labSite) report(password string) reportFiles {
	l.t.Helper()
	key, err := os.ReadFile(l.keyFile())
	errtest.Must(l.t, err)
	env := []string{"REDFLEET_FLEET=lab", "REDFLEET_LAB_DIR=" + l.dir, "CONSUL_HTTP_ADDR=" + l.net + ".10:8500", "CONSUL_HTTP_TOKEN=" + private + "-token",
		"REDFLEET_KEY_FILE=" + l.keyFile()}
	words := strings.Fields(string(key))
	return runReport(l.t, reportCommand(l.t, env), password, words[len(words)-1])
}

// logs waits until a log of the lab contains text, which shows that the archive has something to remove.
func (l *labSite) logs(pattern, text string) {
	l.t.Helper()
	waittest.For(l.t, time.Minute, pattern+" contains "+text, func() bool {
		names, _ := filepath.Glob(filepath.Join(l.dir, pattern))
		for _, name := range names {
			if log, _ := os.ReadFile(name); strings.Contains(string(log), text) {
				return true
			}
		}
		return false
	})
}

func (l *labSite) prints(text string, args ...string) {
	l.t.Helper()
	l.eventually(func(o outcome) bool { return strings.Contains(o.stdout, text) }, args...)
}

func (l *labSite) appendTo(name, text string) {
	l.t.Helper()
	f, err := os.OpenFile(filepath.Join(l.dir, name), os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(l.t, err)
	defer f.Close()
	_, err = f.WriteString(text)
	errtest.Must(l.t, err)
}

func privateClient(t *testing.T, addr fleet.Addr, password string) func(args ...any) error {
	client := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: password, ClientName: private + "-client",
		MaxRetries: -1, ReadTimeout: time.Minute})
	t.Cleanup(func() { client.Close() })
	return func(args ...any) error { return client.Do(t.Context(), args...).Err() }
}

func TestReportOfALabRevealsNothing(t *testing.T) {
	t.Parallel()
	const key, value, serverLogs = private + ":key", private + "-value", "*/data/redis-*/redis.log"
	l := newLabSite(t)
	group := l.up("--proxy").Status.Groups[0]
	password := l.password()
	master, replica := privateClient(t, group.Master.Addr, password), privateClient(t, group.Replicas[0].Addr, password)

	// Secrets in the spec, and a store that repeats its credentials in an error.
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, "<Error><Code>InvalidArgument</Code><Message>%s</Message></Error>", r.Header.Get("Authorization"))
	}))
	defer store.Close()
	credentials := file(t, "s3", "[default]\naws_access_key_id = "+private+"id\naws_secret_access_key = "+private+"secret\n")
	l.appendTo("coordinator1.toml", fmt.Sprintf("\n[backup]\ns3_credentials_file = %q\n", credentials))
	l.appendTo("coordinator1.toml", fmt.Sprintf("\n[[notify]]\nname = 'page'\ncommand = ['sh', '-c', %q]\n",
		"echo 404 Client Error for url: https://chat.invalid/"+private+" with token "+private+" >&2; exit 75"))
	errtest.Must(t, syscall.Kill(l.processes()["n1/coordinator-n1"].PID, syscall.SIGTERM))
	waittest.For(t, time.Minute, "the coordinator exits", func() bool { return l.processes()["n1/coordinator-n1"].State != fleet.UnitActive })
	l.run("start", "n1").want(t, exitGood, "", "")
	l.appendTo("spec.toml", fmt.Sprintf("\n[group.config]\nproc-title-template = '%[1]s'\n"+
		"[group.backup]\nto = 's3://backups/x?region=r&endpoint=%s'\nevery = '1h'\n"+
		"[[group.user]]\nname = 'app'\npassword = { file = %q }\ncommands = ['+@read']\nkeys = ['~%[1]s:*']\nchannels = ['&%[1]s']\n",
		private, store.URL, file(t, "password", private+"-password-of-app")))
	l.command("apply", filepath.Join(l.dir, "spec.toml"), "--key", l.keyFile(), "--yes").want(t, exitGood, "", "")
	l.logs("n1/log/coordinator.log", "failed and will be retried")
	l.eventually(func(o outcome) bool { return strings.Contains(o.stdout, `"operations": []`) }, "operations", "-o", "json")

	// Manual changes, which the checks quote.
	errtest.Must(t, master("CONFIG", "SET", "proc-title-template", private+"-drift"))
	errtest.Must(t, master("ACL", "SETUSER", "app", "~"+private+"-rule"))
	l.prints(private+"-rule", "verify", "-o", "json")
	l.prints(private+"-drift", "verify", "-o", "json")
	errtest.Must(t, master("CONFIG", "SET", "slowlog-log-slower-than", "0"))
	errtest.Must(t, master("APPEND", key+":slow", value))
	if master("EVAL", "return redis.error_reply(ARGV[1])", 0, private+" error") == nil { // INFO counts it by its first word
		t.Error("the script did not fail")
	}
	errtest.Must(t, master("CONFIG", "SET", "slowlog-log-slower-than", "20000"))
	l.prints(`\"20000\"`, "verify", "-o", "json")
	files := l.report(password)
	files.want(t, "verify.json", "proc-title-template is [removed]", "user app was changed to [removed]", `slower-than is \"20000\"`)
	files.want(t, "servers/main.json", `"role": "master"`, `"cmdstat_append"`, `"maxmemory-policy": "noeviction"`, `"command": "APPEND"`)

	// A replica that cannot run a command logs the preceding ones.
	errtest.Must(t, replica("CONFIG", "SET", "replica-read-only", "no"))
	errtest.Must(t, replica("SET", key, value))
	errtest.Must(t, master("SET", key+":earlier", value))
	errtest.Must(t, master("LPUSH", key, value))
	l.logs(serverLogs, key+":earlier")

	// A server that cannot start has its warnings quoted in the status.
	broken := group.Replicas[1].Node
	l.appendTo(broken+"/data/redis-main-6379/redis.conf", "\n"+private+"-word "+private+"-secret\n")
	l.run("kill", broken, "--only", "redis").want(t, exitGood, "", "")
	l.logs(serverLogs, private+"-secret")
	l.prints("last log output: ", "verify", "-o", "json")

	// A script logs data, imitates other lines, and is running when the master crashes.
	script := `redis.log(redis.LOG_WARNING, KEYS[1]) redis.log(redis.LOG_WARNING, 'Connection with replica ' .. ARGV[1] .. ' lost.')
		redis.log(redis.LOG_WARNING, 'DB saved on disk ' .. ARGV[1] .. '\ntime="now" level=info msg=' .. ARGV[1]) while true do end`
	pid, crashed := l.processes()[group.Master.Node+"/redis-main-6379"].PID, make(chan error)
	go func() { crashed <- master("EVAL", script, 1, key, value) }()
	l.logs(serverLogs, "msg="+value)
	errtest.Must(t, syscall.Kill(pid, syscall.SIGSEGV))
	<-crashed
	l.logs(serverLogs, "name="+private+"-client")
	l.logs("n1/log/coordinator.log", "with token "+private)

	files = l.report(password)
	files.want(t, "logs/n1/log/coordinator.log", "exit status 75: [removed] 404 Client Error")
	files.want(t, "logs/"+serverLogs, ">>> '[removed] [removed]'")
	files.want(t, "contents.json", "details of the server of main on "+broken)
	files.want(t, "logs/"+serverLogs, "crashed by signal: 11", "== CRITICAL == This replica", "FATAL CONFIG FILE ERROR", "Finished with success")
	files.want(t, "logs/*/data/*/sentinel.log", "+monitor master main")
	for _, daemon := range []string{"agent", "coordinator", "proxy"} {
		files.want(t, "logs/n1/log/"+daemon+".log", "level=info")
	}
	files.want(t, "versions.json", "redis on n2", "proxy n1", `"agent n3": "`+version.Latest)
	files.want(t, "spec.json", `"app"`, "s3://backups/x")
	files.want(t, "events.json", "group main")
	files.want(t, "operations.json", "change-settings")

	// Without a coordinator and two nodes, and then without anything.
	l.run("kill", "n1").want(t, exitGood, "", "")
	l.run("kill", "n2").want(t, exitGood, "", "")
	l.report(password).want(t, "status.json", `"main"`)
	l.run("down", "--keep-data").want(t, exitGood, "", "")
	files = l.report(password)
	files.want(t, "contents.json", "connection refused")
	files.want(t, "logs/"+serverLogs, "crashed by signal: 11")
}

func TestReportOfAFailedSlotMoveNamesNoKey(t *testing.T) {
	t.Parallel()
	const key = private + ":large"
	l := newLabSite(t)
	shards := l.up("--topology", "cluster").Status.Groups[0].Shards
	password, target, value := l.password(), -1, make([]byte, 3<<20)
	rand.Read(value) // so that it cannot be compressed
	for _, shard := range shards {
		if privateClient(t, shard.Master.Addr, password)("SET", key, value) != nil { // MOVED
			target = shard.Shard
		}
	}
	l.eventually(holds, "verify", "-o", "json")
	l.appendTo("spec.toml", "\n[group.config]\nproto-max-bulk-len = '1mb'\n")
	l.command("apply", filepath.Join(l.dir, "spec.toml"), "--key", l.keyFile(), "--yes", "--wait").want(t, exitGood, "", "")
	l.command("cluster", "move", "main", "--slots", fmt.Sprint(fleet.SlotOf(key)), "--to", fmt.Sprint(target), "--yes").want(t, exitGood, "", "")
	l.prints(key, "operations", "--all", "-o", "json")
	files := l.report(password)
	files.want(t, "operations.json", "key [removed] in slot")
	files.want(t, "logs/*/data/*/redis.log", "Cluster state changed: ok")
}
