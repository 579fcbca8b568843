//go:build long

package workloads

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// knownBug is an engine bug that redfleet cannot hide from an application. docs/internals/hazards.md lists them too.
type knownBug struct {
	name    string
	engines []engine
	// avoid reports whether the generator must not send a command, which is given in upper case. If it is nil, the
	// generator does not produce the conditions for the bug, or the comparison leaves out the detail with this name.
	avoid func(c command) bool
	// shows reports whether plain servers have the bug. config is added to their configuration.
	shows  func(p *pair) bool
	config []string
}

// These bugs affect a detail of so many commands that the comparison leaves it out instead.
const (
	entriesRead   = "entries-read-not-replicated"
	idleConsumers = "idle-consumer-not-replicated"
	redeliveries  = "redelivery-not-replicated"
)

// onePending creates a stream with two entries, of which the first has been delivered.
const onePending = "XADD s 1-1 a 1; XADD s 2-1 a 1; XGROUP CREATE s g 0; XREADGROUP GROUP g c COUNT 1 STREAMS s >; "

var knownBugs = []knownBug{{
	name: "late-hpersist", engines: []engine{redis74, redis88},
	avoid: func(c command) bool { return c.is("HPERSIST") || c.is("HGETEX", "PERSIST") },
	shows: func(p *pair) bool {
		p.lag(func() {
			p.write("MULTI; HSET h a 1 b 2; HPEXPIRE h 200 FIELDS 1 a; HPERSIST h FIELDS 1 a; EXEC")
			time.Sleep(300 * time.Millisecond)
		})
		return p.differ()
	},
}, {
	name: "reused-idmp", engines: []engine{redis88},
	avoid: func(c command) bool { return c.is("XADD", "IDMP") || c.is("XADD", "IDMPAUTO") },
	shows: func(p *pair) bool {
		p.write("XADD s * a 0; XCFGSET s IDMP-DURATION 1")
		p.lag(func() {
			waittest.For(p.t, limit, "the ID expires", func() bool {
				p.write("XADD s IDMP producer 1 * a 1")
				return p.master.do(p.t, "XLEN", "s") == "3"
			})
		})
		return p.differ()
	},
}, {
	name: "vadd-update", engines: []engine{redis88},
	shows: func(p *pair) bool {
		p.write("VADD v VALUES 2 1 2 a; VADD v VALUES 2 2 1 a")
		return p.differ()
	},
}, {
	name: "vadd-cas-in-aof", engines: []engine{redis88}, config: []string{"appendonly yes"},
	avoid: func(c command) bool { return c.is("VADD", "CAS") },
	shows: func(p *pair) bool {
		p.write("VADD v VALUES 2 1 2 a; VADD v VALUES 2 2 1 b CAS")
		p.replicaServer.process.Stop(syscall.SIGKILL)
		p.masterServer.process.Stop(syscall.SIGTERM)
		return !p.masterServer.tryStart()
	},
}, {
	name: "hdel-of-expired-field", engines: []engine{valkey91}, config: []string{"enable-debug-command yes"},
	avoid: func(c command) bool { return c.is("HDEL") && len(c) > 3 },
	shows: func(p *pair) bool {
		p.write("DEBUG SET-ACTIVE-EXPIRE 0; HSET h a 1 b 2; HPEXPIRE h 1 FIELDS 1 a")
		time.Sleep(10 * time.Millisecond)
		p.write("HDEL h a b")
		awaitReplica(p.t, p.master, p.replica)
		return p.master.do(p.t, "EXISTS", "h") != p.replica.do(p.t, "EXISTS", "h")
	},
}, {
	name: "function-flush-async", engines: []engine{redis70},
	avoid: func(c command) bool { return c.is("FUNCTION", "FLUSH", "ASYNC") },
	shows: func(p *pair) bool { // a race between two threads
		for end := time.Now().Add(limit); time.Now().Before(end); {
			replies, err := p.master.pipeline(parse("FUNCTION FLUSH ASYNC"), command{"FUNCTION", "LOAD", library("a", 2000)})
			if err != nil || replies[1] != "a" {
				return true
			}
		}
		return false
	},
}, {
	name: "bitfield-overflow-grows-string", engines: engines,
	avoid: func(c command) bool { return c.is("BITFIELD", "FAIL") },
	shows: func(p *pair) bool {
		p.write("BITFIELD k OVERFLOW FAIL INCRBY i5 0 100")
		return p.differ()
	},
}, {
	name: "sort-store-with-ties", engines: engines,
	avoid: func(c command) bool { return c.is("SORT", "BY", "ALPHA", "STORE") },
	shows: func(p *pair) bool { // each server has its own order for the elements of a hash table
		for i := range 200 {
			p.write(fmt.Sprint("ZADD z 1 element", i))
		}
		p.write("SORT z BY weight:* ALPHA STORE sorted")
		return p.differ()
	},
}, {
	name: "approximate-trim-with-references", engines: []engine{redis88},
	avoid: func(c command) bool { return slices.Contains(c, "~") && (c.is(c[0], "DELREF") || c.is(c[0], "ACKED")) },
	shows: func(p *pair) bool {
		p.write(onePending + "XTRIM s MINID ~ 2-1 LIMIT 0 DELREF")
		return p.differ()
	},
}, {
	name: "trimmed-stream-does-not-load", engines: []engine{redis88}, config: []string{"save 3600 1"},
	avoid: func(c command) bool { return slices.Contains(c, "MINID") && !slices.Contains(c, "~") },
	shows: func(p *pair) bool {
		p.write("XADD s 1-1 a 1; XADD s 2-1 a 1; XDEL s 2-1; XTRIM s MINID 2-1")
		p.masterServer.process.Stop(syscall.SIGTERM)
		return !p.masterServer.tryStart()
	},
}, {
	name: "delref-of-deleted-entry", engines: []engine{redis88},
	avoid: func(c command) bool { return c.is("XDELEX", "DELREF") || c.is("XACKDEL", "DELREF") },
	shows: func(p *pair) bool {
		p.write(onePending + "XDEL s 1-1; XDELEX s DELREF IDS 1 1-1")
		return p.differ()
	},
}, {
	name: redeliveries, engines: engines,
	shows: func(p *pair) bool {
		p.write(onePending + "XREADGROUP GROUP g c STREAMS s 0")
		return len(comparison{p.t, []string{entriesRead}}.differences(p.master, p.replica)) > 0
	},
}, {
	name: entriesRead, engines: []engine{redis70},
	shows: func(p *pair) bool {
		p.write(onePending + "PING")
		return p.differ()
	},
}, {
	name: idleConsumers, engines: engines,
	shows: func(p *pair) bool {
		p.write("XGROUP CREATE s g 0 MKSTREAM; XAUTOCLAIM s g c 0 0; XREADGROUP GROUP g d STREAMS s 0")
		return p.differ()
	},
}, {
	name: "set-answered-twice", engines: []engine{redis88}, // the proxy refuses it, but direct clients are affected
	avoid: func(c command) bool { return c.is("SET", "GET", "IFDEQ") || c.is("SET", "GET", "IFDNE") },
	shows: func(p *pair) bool {
		p.write("SET k old")
		return p.answersTwice(shortDigest("k"))
	},
}, {
	name: "line-break-in-script-error", engines: []engine{redis74, redis88},
	shows: func(p *pair) bool { return p.answersTwice(errorWithLineBreak()) },
}, {
	name: "line-break-in-function-list", engines: []engine{redis74, redis88, valkey91},
	avoid: func(c command) bool { return c.is("FUNCTION", "LIST", strings.ToUpper(lineBreak)) },
	shows: func(p *pair) bool { return p.answersTwice(command{"FUNCTION", "LIST", lineBreak}) },
}}

// lineBreak becomes a second reply if an engine copies it into an error.
const lineBreak = "x\r\n+y"

func shortDigest(key string) command { return parse("SET %s new IFDNE 123456789abcdef GET", key) }

func errorWithLineBreak() command { return command{"EVAL", fmt.Sprintf("error(%q)", lineBreak), "0"} }

func (p *pair) answersTwice(c command) bool {
	replies, err := p.master.pipeline(c, command{"PING"})
	errtest.Must(p.t, err)
	return replies[1] != "PONG"
}

// is reports whether the command has this name, and all these words among its arguments.
func (c command) is(name string, words ...string) bool {
	return c[0] == name && !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(c[1:], word) })
}

// bugs returns the names of the engine's known bugs.
func (e engine) bugs() (names []string) {
	for _, b := range knownBugs {
		if slices.Contains(b.engines, e) {
			names = append(names, b.name)
		}
	}
	return names
}

func triggersKnownBug(e engine, c command) bool {
	var upper command
	for _, word := range c {
		upper = append(upper, strings.ToUpper(word))
	}
	return slices.ContainsFunc(knownBugs, func(b knownBug) bool {
		return b.avoid != nil && slices.Contains(b.engines, e) && b.avoid(upper)
	})
}

func TestKnownBugsRemainLong(t *testing.T) {
	for _, bug := range knownBugs {
		for _, e := range bug.engines {
			t.Run(bug.name+"/"+string(e), func(t *testing.T) {
				t.Parallel()
				if !bug.shows(startPair(t, e, bug.config...)) {
					t.Errorf("%s no longer has this bug: update knownBugs and docs/internals/hazards.md", e)
				}
			})
		}
	}
}
