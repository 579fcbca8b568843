//go:build long

package skipped

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// strictPair starts a master, and a replica that lacks SETRANGE and exits if a write fails.
func strictPair(t *testing.T) (master, replica *redistest.Proc) {
	if e := enginetest.Installed(t); e.Version.Major() < 7 {
		t.Fatalf("this test needs an engine that supports synchronous groups in PATH, and there is %s", e)
	}
	master, addr := redistest.Serve(t, t.TempDir(), "")
	replica, _ = redistest.Serve(t, t.TempDir(), "", fmt.Sprintf("replicaof %s %d", addr.Host, addr.Port),
		"propagation-error-behavior panic-on-replicas", `rename-command setrange ""`, "crash-memcheck-enabled no")
	waittest.For(t, limit, "the replica acknowledges", func() bool { return acknowledged(t, master, "SET first 1") })
	return master, replica
}

func words(command string) (args []any) {
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	return args
}

// acknowledged sends commands that are separated by semicolons, and reports whether the replica acknowledged them.
func acknowledged(t *testing.T, master *redistest.Proc, commands string) bool {
	pipe := master.Client.Pipeline()
	for command := range strings.SplitSeq(commands, ";") {
		pipe.Do(t.Context(), words(command)...)
	}
	wait := pipe.Do(t.Context(), "WAIT", 1, 500)
	pipe.Exec(t.Context()) // some commands are meant to fail
	errtest.Must(t, wait.Err())
	return wait.Val() == int64(1)
}

func TestReplicaExitsBeforeItAcknowledgesLong(t *testing.T) {
	const conflict = "CONFIG SET replica-read-only no; SET k 1; CONFIG SET replica-read-only yes"
	const full = "CONFIG SET replica-ignore-maxmemory no maxmemory 1"
	for name, c := range map[string]struct{ onReplica, write string }{
		"unknown command":          {"PING", "SETRANGE k 0 v"},
		"unknown command in MULTI": {"PING", "MULTI; SET a 1; SETRANGE k 0 v; EXEC"},
		"wrong type":               {conflict, "LPUSH k v"},
		"wrong type in a script":   {conflict, "EVAL redis.call('set','a',1)redis.call('lpush','k',1) 0"},
		"out of memory":            {full, "SET k v"},
		"out of memory in MULTI":   {full, "MULTI; SET a 1; SET k v; EXEC"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master, replica := strictPair(t)
			for command := range strings.SplitSeq(c.onReplica, ";") {
				replica.Do(words(command)...)
			}
			if acknowledged(t, master, c.write) {
				t.Fatal("the replica acknowledged the write")
			}
			waittest.For(t, limit, "the replica exits", func() bool { return master.Info("connected_slaves") == "0" })
		})
	}
}

// Commands that fail on the master, and keys that expire before the replica gets a write, are the likely causes.
func TestOrdinaryTrafficStopsNoReplicaLong(t *testing.T) {
	t.Parallel()
	master, replica := strictPair(t)
	replica.Do("CLIENT", "PAUSE", 300, "WRITE")
	master.Do("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f',function() redis.call('incr','n') end)")
	acknowledged(t, master, `SET e 1 PX 50; RENAME e e2; RPUSH l a b; PEXPIRE l 50; LSET l 0 c; BLMOVE l l2 LEFT LEFT 0.01;
		SET s text; INCR s; MULTI; INCR n; LPUSH s 1; INCR n; EXEC; MULTI; INCR n; NOPE; EXEC;
		EVAL redis.call('incr','n')redis.call('lpush','s',1) 0; FCALL f 0; FUNCTION DELETE l; FUNCTION DELETE l; SCRIPT FLUSH;
		INCRBYFLOAT f 0.1; HINCRBYFLOAT h f 0.1; HPEXPIRE h 50 FIELDS 1 f; HINCRBY h g 1; SADD t a b c; SPOP t 2;
		ZADD z 1 a 2 b; BZPOPMIN z 1; ZADD z inf b; ZINCRBY z -inf b; PFADD p a; PFCOUNT p; PFMERGE p s; GETEX s PX 50;
		XADD x 1-1 a b; XADD x MAXLEN ~ 1 * a b; XGROUP CREATE x g 0; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >;
		XDEL x 1-1; XAUTOCLAIM x g d 0 0; XGROUP DESTROY x g; SORT l2 ALPHA STORE o; SORT l2 STORE o; COPY n m DB 1;
		MOVE n 1; SWAPDB 0 1; PUBLISH c m; SPUBLISH c m; FLUSHDB`)
	waittest.For(t, limit, "the replica acknowledges", func() bool { return acknowledged(t, master, "SET last 1") })
}
