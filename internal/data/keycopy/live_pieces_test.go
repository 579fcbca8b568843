package keycopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestLargeKeys has keys of several pieces, in other encodings on the intact replica. Each change either alters the length
// or keeps it.
//
//suite:engines
func TestLargeKeys(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.two.run("CONFIG SET hash-max-ziplist-entries 5000", "CONFIG SET zset-max-ziplist-entries 5000",
		"CONFIG SET list-max-ziplist-size 7", "CONFIG SET stream-node-max-entries 3")
	type large struct {
		// add runs 2,500 times, with i in place of #, and is followed by finish.
		add     string
		finish  []string
		changes []string
	}
	kinds := map[string]large{
		"string": {"APPEND @ #" + strings.Repeat("x", 300), nil, []string{"APPEND @ x", "SETRANGE @ 600000 y"}},
		"list":   {"RPUSH @ job#", nil, []string{"LTRIM @ 250 -1", "LSET @ 2499 x", "RPOPLPUSH @ @"}},
		"set":    {"SADD @ m#", nil, []string{"SREM @ m1", "SREM @ m1;SADD @ x"}},
		"hash":   {"HSET @ f# v#", nil, []string{"HDEL @ f1", "HSET @ f1 v2 f2 v1"}},
		"zset":   {"ZADD @ #.1 m#", nil, []string{"ZREM @ m1", "ZADD @ 1500.2 m1500"}},
		"stream": {"XADD @ #-1 f v", []string{"XGROUP CREATE @ g 0", "XREADGROUP GROUP g alice COUNT 2100 STREAMS @ >"},
			[]string{"XDEL @ 2400-1", "XACK @ g 2050-1", "XCLAIM @ g bob 0 2050-1", "XGROUP SETID @ g 2200-1",
				"XGROUP CREATE @ h 0", "XSETID @ 9000-1"}},
	}
	if g.master.has("hpersist") {
		kinds["fields"] = large{"HSET @ f# v", []string{"HEXPIRE @ 9000 FIELDS 1 f7"},
			[]string{"HPERSIST @ FIELDS 1 f7", "HEXPIRE @ 9000 FIELDS 1 f8"}}
	}
	if g.master.has("arscan") {
		kinds["array"] = large{"ARSET @ #0 v#", []string{"ARSET @ 18446744073709551614 last"},
			[]string{"ARDEL @ 10", "ARSET @ 24000 x", "ARSET @ 18446744073709551614 x", "ARSEEK @ 5"}}
	}
	if g.master.has("vrange") {
		kinds["vectors"] = large{"VADD @ VALUES 2 # 7 e# EF 4", nil, []string{"VREM @ e1", "VSETATTR @ e999 {}"}}
	}
	run := func(s server, name string, commands ...string) {
		for _, c := range commands {
			s.run(strings.ReplaceAll(c, "@", name))
		}
	}
	const fill = `for i = 1, 2500 do
		local words = {}
		for word in ARGV[1]:gsub("#", i):gmatch("%S+") do words[#words + 1] = word end
		redis.call(unpack(words))
	end return 1`
	want := map[string]string{}
	for kind, k := range kinds {
		for i := range len(k.changes) + 1 {
			name := fmt.Sprint(kind, i)
			g.master.Do("EVAL", fill, 0, strings.ReplaceAll(k.add, "@", name))
			run(g.master, name, k.finish...)
		}
	}
	g.sync(t)
	for kind, k := range kinds {
		for i, change := range k.changes {
			name := fmt.Sprint(kind, i)
			run(g.one, name, strings.Split(change, ";")...)
			want[name] = OtherValue
		}
	}
	g.master.run("CONFIG RESETSTAT")
	one, two := g.compare(t, ReplicaOptions{MaxBytes: 10_000})
	if diff := cmp.Diff(want, named(one)); diff != "" || one.Equal != int64(len(kinds)) {
		t.Errorf("the changed replica: %s\n%s", one, diff)
	}
	if two.Equal != int64(len(want)+len(kinds)) || len(two.Keys) > 0 {
		t.Errorf("the intact replica: %s", two)
	}
	for _, whole := range []string{"get", "smembers", "hgetall", "dump"} {
		if stats := replyText(g.master.Do("INFO", "commandstats")); strings.Contains(stats, "cmdstat_"+whole+":") {
			t.Errorf("a large key was read with %s", whole)
		}
	}
}

// TestLargeKeyInUse writes to a list before each of its pieces is read from the master.
//
//suite:engines
func TestLargeKeyInUse(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.master.Do("EVAL", `for i = 1, 20000 do redis.call("RPUSH", "queue", i) end return 1`, 0)
	g.sync(t)
	g.one.run("LTRIM queue 2000 -1")
	sh, pieces := g.shard(), 0
	sh.Master.Dialer = onRequest(func(request string) {
		if strings.Contains(request, "LRANGE") {
			pieces++
			g.master.run("RPOPLPUSH queue queue")
		}
	})
	diffs, err := CompareReplicas(t.Context(), sh, ReplicaOptions{MaxBytes: 10_000})
	errtest.Must(t, err)
	if one, two := diffs[0], diffs[1]; one.Other != 1 || one.Uncompared != 0 || two.Hot != 1 || two.Differing() != 0 {
		t.Errorf("want a difference in length, and a hot key: %+v", diffs)
	}
	if pieces != maxAttempts {
		t.Errorf("%d attempts read %d pieces", maxAttempts, pieces)
	}
}

// TestLengthOfHotKey writes to a list, which is small enough for one command, whenever the master's copy is read.
//
//suite:engines
func TestLengthOfHotKey(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.master.Do("EVAL", `for i = 1, 20000 do redis.call("RPUSH", "queue", "job" .. i) end return 1`, 0)
	g.sync(t)
	g.one.run("LTRIM queue 2000 -1")
	sh := g.shard()
	sh.Master.Dialer = onRequest(func(request string) {
		if strings.Contains(request, "LRANGE") {
			g.master.run("RPOPLPUSH queue queue")
		}
	})
	diffs, err := CompareReplicas(t.Context(), sh, ReplicaOptions{})
	errtest.Must(t, err)
	if one := diffs[0]; one.Other != 1 || one.Uncompared != 0 {
		t.Errorf("want a difference in length: %+v", one)
	}
	if two := diffs[1]; two.Differing() != 0 || two.Oversized != 0 || two.Equal+two.Hot != 1 {
		t.Errorf("the intact replica: %+v", two)
	}
}

// TestBusyStreamHidesNoDifference has workers on one stream while others differ.
//
//suite:engines
func TestBusyStreamHidesNoDifference(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		work []string
		want map[string]string
	}{
		"a producer": {[]string{"XADD busy * f v", "XTRIM busy MAXLEN 5"},
			map[string]string{"entry": OtherValue, "acked": OtherValue, "owner": OtherValue}},
		"a consumer": {[]string{"XADD busy * f v", "XREADGROUP GROUP g alice STREAMS busy >", "XACK busy g 1-1"},
			map[string]string{"entry": OtherValue, "acked": OtherValue, "owner": Hot}},
		"retries": {[]string{"XCLAIM busy g bob 0 1-1"}, map[string]string{"entry": OtherValue, "acked": Hot, "owner": Hot}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t)
			for _, k := range []string{"busy", "entry", "acked", "owner"} {
				g.master.run("XADD "+k+" 1-1 f v", "XADD "+k+" 2-1 f v", "XGROUP CREATE "+k+" g 0",
					"XREADGROUP GROUP g alice COUNT 1 STREAMS "+k+" >")
			}
			g.sync(t)
			g.one.run("XDEL entry 2-1", "XACK acked g 1-1", "XCLAIM owner g bob 0 1-1")
			sh := g.shard()
			sh.Replicas[0].Dialer = onRequest(func(request string) {
				if strings.Contains(request, "XINFO") {
					g.master.run(c.work...)
				}
			})
			diffs, err := CompareReplicas(t.Context(), sh, ReplicaOptions{})
			errtest.Must(t, err)
			got := named(diffs[0])
			delete(got, "busy")
			if diff := cmp.Diff(c.want, got); diff != "" || diffs[1].Differing() != 0 {
				t.Errorf("%+v\n%s", diffs, diff)
			}
		})
	}
}
