//go:build long

package manual

import (
	"regexp"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// measured matches rates, sizes, ports, times and IDs.
var measured = regexp.MustCompile(`\b\d[\w.]*( ([KM]i)?B\b)?`)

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
	s.run("redfleet backup main --to " + store)
	repeat("1", "2000", `'HSET', 'carts:' .. i, 'items', string.rep('c', 500)`)
	s.run("redfleet backup main --to " + store)
	answer("Memory doubled. Which keys?")

	repeat("3", "5000", `'DEL', 'sessions:' .. i`)
	answer("Someone deleted keys. How do I get them back?")

	s.run("redfleet failover main --to n2 --yes --wait")
	s.open(page, "Why did the master change?")
	s.waitForOutput("redfleet replay", measured)

	answer("What do I send with a bug report?", measured)
}
