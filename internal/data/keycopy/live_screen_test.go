package keycopy

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // it never fails
	return b
}

// TestEqualValuesNeedNoCoordination also gives a replica more bytes than its replies may have.
func TestEqualValuesNeedNoCoordination(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	for i := range 60 {
		g.master.Do("SET", fmt.Sprint("page", i), randomBytes(30_000))
	}
	for range 3000 {
		g.master.Do("SADD", "set", rand.Text())
	}
	g.sync(t)
	if one, _ := g.compare(t, ReplicaOptions{Rate: 1_000_000}); one.Equal != 61 || g.master.called("watch") {
		t.Errorf("%+v; WATCH was called: %v", one, g.master.called("watch"))
	}
	g.one.run("SETRANGE page1 29990 different", "EXPIRE page2 9000", "SADD set more")
	g.one.Do("SETRANGE", "page3", 3*batchBytes, "x")
	want := map[string]string{"page1": OtherValue, "page2": OtherExpiry, "page3": OtherValue, "set": OtherValue}
	one, two := g.compare(t, ReplicaOptions{})
	if diff := cmp.Diff(want, named(one)); diff != "" || one.Equal != 57 || two.Equal != 61 {
		t.Errorf("%s%+v, %+v", diff, one, two)
	}
}

func (s server) called(command string) bool {
	return strings.Contains(fmt.Sprint(s.Do("INFO", "commandstats")), "cmdstat_"+command+":")
}

func TestReplicaIsScannedUnlessItCanHaveNoExtraKey(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		before, meanwhile func(group)
		want              map[string]string
	}{
		"idle and equal": {want: map[string]string{}},
		"as many keys, but another": {before: func(g group) { g.one.run("RENAME a c") },
			want: map[string]string{"a": Missing, "c": Extra}},
		"a key is replaced after it was read": {meanwhile: func(g group) { g.one.run("RENAME a c") },
			want: map[string]string{"c": Extra}},
		"the master deletes a key without the replicas": {
			meanwhile: func(g group) { g.master.Do("EVAL", "redis.set_repl(redis.REPL_NONE) return redis.call('DEL', 'a')", 0) },
			want:      map[string]string{"a": Extra}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t)
			g.master.run("MSET a 1 b 2")
			if g.sync(t); tc.before != nil {
				tc.before(g)
			}
			var once sync.Once
			one, _ := g.compare(t, ReplicaOptions{Progress: func(keys int64) {
				if keys == 2 && tc.meanwhile != nil {
					once.Do(func() { tc.meanwhile(g) })
				}
			}})
			if diff := cmp.Diff(tc.want, named(one)); diff != "" || g.one.called("scan") != (len(tc.want) > 0) {
				t.Errorf("%sSCAN was called: %v", diff, g.one.called("scan"))
			}
		})
	}
}
