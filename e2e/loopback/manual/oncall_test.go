//go:build long

package manual

import (
	"regexp"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// measured matches rates, sizes, ports, times and IDs.
var measured = regexp.MustCompile(`\b\d[\w.]*( ([KM]i)?B\b)?`)

// estimated matches sizes, shares and the IDs in example keys.
var estimated = regexp.MustCompile(`[\d.]+ ([KM]i)?B\b|\d+%|:\d+|[-0-9a-f]{36}`)

// TestOnCallLong creates each situation of the page, and compares the answers.
//
//suite:ci
func TestOnCallLong(t *testing.T) {
	t.Parallel()
	const page = "operations/on-call.md"
	s, store := newLab(t, "--proxy"), t.TempDir()
	answer := func(title string, ignored ...*regexp.Regexp) {
		t.Helper()
		s.open(page, title)
		s.substitute("/mnt/backups", store)
		if err := s.section.compare(s.runRest(), ignored...); err != nil {
			t.Error(err)
		}
	}
	repeat := func(from, to, call string) {
		s.run(`redfleet cli main EVAL "for i = ` + from + `, ` + to + ` do redis.call(` + call + `) end" 0`)
	}

	s.open(page, "Who is hammering us?")
	output := s.run(`export REDISCLI_AUTH=$(redfleet credentials show main)
(echo CLIENT SETNAME nightly-batch; yes INCR hits) | redis-cli -h ` + s.network + `11 -p 7379 >/dev/null &
trap "kill $!" EXIT
until [ -n "$(redfleet cli main GET hits)" ]; do sleep 0.1; done
` + s.runUntil("redfleet clients"))
	errtest.Must(t, s.section.compare(output, measured))
	s.run("redfleet cli main DEL hits")

	repeat("1", "5000", `'SET', 'sessions:' .. i, string.rep('s', 200), 'EX', 3600`)
	repeat("1", "400", `'HSET', 'bull:mail:' .. i, 'data', string.rep('j', 40)`)
	s.run("redfleet cli main RPUSH queue:mail job")
	s.run("redis-cli -h " + s.network + "11 --rdb yesterday.rdb")
	s.run("redfleet backup main --to " + store)
	const uuid = `redis.sha1hex(i):sub(1, 8) .. '-170b-49f3-9dca-87569460a525'`
	repeat("1", "4000", `'SET', 'celery-task-meta-' .. `+uuid+`, string.rep('r', 300)`)
	repeat("101", "400", `'DEL', 'bull:mail:' .. i`)
	s.run("redfleet backup main --to " + store)
	s.run("redis-cli -h " + s.network + "11 --rdb dump.rdb")
	answer("Memory doubled. Which keys?", estimated)

	repeat("3", "5000", `'DEL', 'sessions:' .. i`)
	answer("Someone deleted keys. How do I get them back?")

	s.run(`(echo CLIENT SETNAME deploy-script; echo FLUSHALL) | redis-cli -h ` + s.network + `11 -p 7379`)
	s.open(page, "Who flushed the data, and when?")
	s.waitForOutput("redfleet events", measured)

	s.run("redfleet failover main --to n2 --yes --wait")
	s.open(page, "Why did the master change?")
	s.waitForOutput("redfleet replay", measured)

	answer("What do I send with a bug report?", measured)
}
