//go:build long

package oncall

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const culprit = "deploy-script"

// TestFlushEventLong undoes a flush with the time in its event, and then checks what else causes such events.
func TestFlushEventLong(t *testing.T) {
	l := newLab(t)
	l.checkRestore()
	l.checkClientIsHidden()
	l.checkOwnWork()
	l.checkTestSuite()
}

// awaitPolls gives the agents time to poll their servers twice.
func awaitPolls() { time.Sleep(3 * time.Second) }

// flushEvents waits for at least n events of flushes, and returns all.
func (l *lab) flushEvents(n int) (events []inspect.Event) {
	l.t.Helper()
	waittest.NoError(l.t, waitLimit, func() error {
		time.Sleep(250 * time.Millisecond)
		var list inspect.EventList
		l.JSON(&list, "events", "main")
		events = slices.DeleteFunc(list.Events, func(e inspect.Event) bool { return e.Code != fleet.CodeFlushed })
		return fleettest.Expect(len(events) >= n, "the events of flushes are %v, want %d", events, n)
	})
	return events
}

// eventually repeats a command until it succeeds and prints text.
func (l *lab) eventually(text string, command ...string) {
	l.t.Helper()
	waittest.NoError(l.t, waitLimit, func() error {
		time.Sleep(500 * time.Millisecond)
		r := l.Try(command...)
		return fleettest.Expect(r.Code == 0 && r.Contains(text), "want %q from %s", text, r)
	})
}

// checkRestore writes the keys after the backup, so that only the log has them.
func (l *lab) checkRestore() {
	backup := fmt.Sprintf("\n[group.backup]\nto = %q\nevery = \"1h\"\nlog = true\n", l.t.TempDir())
	l.Run("apply", l.WriteFile("backup.toml", l.Run("spec", "show")+backup), "--yes", "--wait")
	l.eventually("allows point-in-time recovery", "backup", "list", "main")
	app := l.connect(l.proxy, "web")
	app.fill(1000, func(i int) string { return fmt.Sprint("orders:", i) }, "paid")
	awaitPolls()
	l.connect(l.proxy, culprit).do("FLUSHALL")
	app.do("SET", "after", 1)

	to := regexp.MustCompile(`restore --to (\S+)`).FindStringSubmatch(l.flushEvents(1)[0].Why)[1]
	l.eventually("", "restore", "main", "--to", to, "--dry-run") // until the log is uploaded
	restore := func(wantAfter int64, flags ...string) {
		l.t.Log(l.Run(append([]string{"restore", "main", "--to", to}, flags...)...))
		if orders, after := app.do("KEYS", "orders:*").([]any), app.do("EXISTS", "after"); len(orders) != 1000 || after != wantAfter {
			l.t.Errorf("with %s, the group has %d orders, and %d keys from after the flush", flags, len(orders), after)
		}
	}
	restore(1, "--match", "*")
	app.do("DEL", "orders:1")
	restore(0, "--overwrite", "main")
}

// checkClientIsHidden searches all of Consul, which is more than a viewer may read, and the open ports.
func (l *lab) checkClientIsHidden() {
	if output := l.Run("clients", "main"); !strings.Contains(output, culprit) {
		l.t.Errorf("an admin does not see the client:\n%s", output)
	}
	visible := l.Run("events", "-o", "json") + l.Run("status", "-o", "json") + l.Run("top", "main", "-o", "json")
	for _, port := range []int{fleet.AgentPort, fleet.ProxyHTTPPort} {
		metrics, err := fleettest.Get(fmt.Sprintf("http://%s:%d/metrics", l.host, port))
		errtest.Must(l.t, err)
		visible += metrics
	}
	i := slices.IndexFunc(l.Env, func(v string) bool { return strings.HasPrefix(v, "CONSUL_HTTP_ADDR=") })
	store, err := consul.New(consul.Options{Address: strings.TrimPrefix(l.Env[i], "CONSUL_HTTP_ADDR=")})
	errtest.Must(l.t, err)
	defer store.Close()
	entries, err := store.List(l.t.Context(), "redfleet/")
	errtest.Must(l.t, err)
	var stored strings.Builder
	for _, e := range entries {
		stored.Write(e.Value)
	}
	if !strings.Contains(stored.String(), "FLUSHALL ran") || strings.Contains(visible+stored.String(), culprit) {
		l.t.Errorf("Consul lacks the event, or a viewer can see %q", culprit)
	}
}

// checkOwnWork runs while the servers' counters and AOFs have flushes.
func (l *lab) checkOwnWork() {
	source, addr := redistest.Serve(l.t, l.t.TempDir(), "secret")
	source.Do("SET", "imported", 1)
	l.Run("import", "main", "--from", "redis://"+addr.String(), "--password-file", l.WriteFile("password", "secret"),
		"--overwrite", "main", "--cut-over")
	awaitPolls()

	g := l.group()
	l.Run("failover", "main", "--to", g.Replicas[0].Node, "--yes", "--wait")
	awaitPolls()
	master, old := l.connect(g.Replicas[0].Addr.String(), ""), l.connect(g.Master.Addr.String(), "")
	master.do("CONFIG", "RESETSTAT")
	old.do("REPLICAOF", "NO", "ONE")
	old.do("REPLICAOF", g.Replicas[0].Addr.Host, g.Replicas[0].Addr.Port)
	waittest.For(l.t, waitLimit, "a full sync", func() bool { return !strings.Contains(master.do("INFO").(string), "sync_full:0") })
	l.Run("verify", "main", "--wait")
	awaitPolls()

	l.Run("lab", "down", "--dir", l.WorkDir, "--keep-data")
	l.Run("lab", "up", "--dir", l.WorkDir)
	awaitPolls()
	l.connect(l.group().Master.Addr.String(), "").do("FLUSHDB") // shows that the agents still watch
	if events := l.flushEvents(2); len(events) != 2 || !strings.HasPrefix(events[1].What, "FLUSHDB ran on ") {
		l.t.Errorf("want one event for each flush by a client, got %v", events)
	}
}

// checkTestSuite flushes before each of 100 tests.
func (l *lab) checkTestSuite() {
	suite := l.connect(l.proxy, "suite")
	for range 100 {
		suite.do("FLUSHALL", "ASYNC")
		time.Sleep(120 * time.Millisecond)
	}
	events := l.flushEvents(3)[2:]
	if l.t.Log(events[0].What); len(events) > 2 {
		l.t.Errorf("100 flushes caused these events: %v", events)
	}
}
