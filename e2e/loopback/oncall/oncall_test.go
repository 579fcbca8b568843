//go:build long

package oncall

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestOnCallLong asks each question in a subtest, which stops its clients when it ends.
//
//suite:ci
func TestOnCallLong(t *testing.T) {
	questions, answered := 0, 0
	ask := func(l lab, name string, question func(*lab)) {
		t.Run(name, func(t *testing.T) {
			questions, l.t = questions+1, t
			if question(&l); !t.Failed() {
				answered++
			}
		})
	}
	defer func() { fmt.Printf("oncall questions=%d answered=%d\n", questions, answered) }()
	l := *newLab(t)
	l.connect(l.proxy, "web").fill(20_000, func(i int) string { return fmt.Sprint("sessions:", i) }, strings.Repeat("s", 40))
	ask(l, "slow command", slowCommand)
	ask(l, "connection leak", connectionLeak)
	ask(l, "unread replies", unreadReplies)
	ask(l, "growing key family", growingFamily)
	ask(l, "deleted queue", deletedQueue)
	ask(l, "flush", flush)
	ask(*newLab(t, "--topology", "cluster"), "hot shard", hotShard)
}

// answer runs one command, whose output must match all patterns. It returns the groups of the last match.
func (l *lab) answer(command string, patterns ...string) (groups []string) {
	l.t.Helper()
	output := l.Try(strings.Fields(command)...).Must(l.t)
	l.t.Logf("$ redfleet %s\n%s", command, output)
	for _, pattern := range patterns {
		if groups = regexp.MustCompile("(?m)" + pattern).FindStringSubmatch(output); groups == nil {
			l.t.Fatalf("the output does not match %q", pattern)
		}
	}
	return groups
}

// startWeb starts an innocent client that sends the most commands.
func (l *lab) startWeb() { l.connect(l.proxy, "web").repeat(4*time.Millisecond, "GET", "sessions:1") }

func slowCommand(l *lab) {
	l.startWeb()
	l.connect(l.proxy, "report-job").repeat(200*time.Millisecond, "KEYS", "*invoice*")
	l.answer("clients main", `^most commands +web at `, `^most time +report-job at .* in KEYS$`)
}

func connectionLeak(l *lab) {
	l.startWeb()
	for name, connections := range map[string]int{"pool": 15, "leaky-worker": 60} {
		for range connections {
			l.connect(l.proxy, name).do("PING")
		}
	}
	l.answer("clients main --count 1", `^most connections +leaky-worker at \S+: 60$`) // the culprit is idle
}

func unreadReplies(l *lab) {
	l.startWeb()
	exporter := l.connect(l.proxy, "exporter") // it reads the same value, and more often
	exporter.do("SET", "catalog", strings.Repeat("c", 256<<10))
	defer exporter.do("DEL", "catalog")
	defer exporter.repeat(100*time.Millisecond, "GET", "catalog")()
	stalled, err := net.Dial("tcp", l.proxy)
	errtest.Must(l.t, err)
	defer stalled.Close()
	_, err = stalled.Write(slices.Concat(resp.Command("AUTH", l.password), resp.Command("CLIENT", "SETNAME", "stalled-reader"),
		bytes.Repeat(resp.Command("GET", "catalog"), 100)))
	errtest.Must(l.t, err)
	l.answer("clients main", `^most buffered +stalled-reader at \S+: [\d.]+ MiB `)
}

// growingFamily adds keys without a separator. The sessions stay larger, and the carts grow too.
func growingFamily(l *lab) {
	store, app := l.t.TempDir(), l.connect(l.proxy, "web")
	l.Try("backup", "main", "--to", store).Must(l.t)
	app.fill(500, func(i int) string { return fmt.Sprint("carts:", i) }, strings.Repeat("c", 200))
	app.fill(3000, func(i int) string {
		id := sha256.Sum256(fmt.Append(nil, i))
		return fmt.Sprintf("celery-task-meta-%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:16])
	}, strings.Repeat("r", 200))
	l.Try("backup", "main", "--to", store).Must(l.t)
	l.answer("backup analyze main --from "+store,
		`^pattern +keys +memory +was +example *\ncelery-task-meta-\* +\+3000 .* celery-task-meta-[-0-9a-f]{36} *$`)
}

func deletedQueue(l *lab) {
	store, app := l.t.TempDir(), l.connect(l.proxy, "web")
	app.do("RPUSH", "queue:mail", "job-1", "job-2", "job-3")
	app.do("RPUSH", "queue:sms", "purged")
	l.Try("backup", "main", "--to", store).Must(l.t)
	app.do("DEL", "queue:mail", "queue:sms")
	app.do("RPUSH", "queue:mail", "job-4")
	l.answer("restore main --from "+store+" --match queue:mail --add-prefix restored:", `^restored 1 key `)
	for key, want := range map[string]string{
		"restored:queue:mail": "[job-1 job-2 job-3]", "queue:mail": "[job-4]", "queue:sms": "[]", "restored:queue:sms": "[]",
	} {
		if got := fmt.Sprint(app.do("LRANGE", key, 0, -1)); got != want {
			l.t.Errorf("%s is %s, want %s", key, got, want)
		}
	}
}

// flush has a culprit that has disconnected, and a later flush that the server rejects.
func flush(l *lab) {
	l.startWeb()
	culprit, before := l.connect(l.proxy, "deploy-script"), time.Now().Truncate(time.Second)
	culprit.do("FLUSHALL")
	after := time.Now()
	errtest.Must(l.t, culprit.Close())
	if l.connect(l.proxy, "typo").Do(l.t.Context(), "FLUSHALL", "NOW").Err() == nil {
		l.t.Fatal("the server accepted FLUSHALL NOW")
	}
	row := l.answer("clients main", `^last flush .*\n(\S+) +FLUSHALL +\S+ +deploy-script +default +proxy n1 +1 *\z`)
	if at, err := time.Parse(time.RFC3339, row[1]); err != nil || at.Before(before) || at.After(after) {
		l.t.Errorf("the flush ran from %s to %s, not at %s", before, after, row[1])
	}
}

// hotShard loads a key in each shard, one of them heavily. The servers tell which shard has it.
func hotShard(l *lab) {
	const hot = "{c}:views"
	for _, key := range []string{"{a}:views", "{b}:views"} {
		l.connect(l.proxy, "web").repeat(50*time.Millisecond, "INCR", key)
	}
	l.connect(l.proxy, "web").repeat(2*time.Millisecond, "INCR", hot)
	shards := l.group().Shards
	i := slices.IndexFunc(shards, func(s fleet.ShardStatus) bool {
		return l.connect(s.Master.Addr.String(), "").Get(l.t.Context(), hot).Err() == nil
	})
	if i < 0 {
		l.t.Fatal("no master has the key")
	}
	l.answer("clients main", fmt.Sprintf(`^ *cmd/s +db +shard +key *\n *\S+ +0 +%d +%s *$`, shards[i].Shard, regexp.QuoteMeta(hot)))
}
