//go:build long

package workloads

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// item is a key, or the function libraries if db is "functions".
type item struct{ db, key string }

// comparison reads servers. It leaves out the details that the named bugs affect.
type comparison struct {
	t    *testing.T
	bugs []string
}

// contents describes everything on a server.
func (cmp comparison) contents(c *conn) map[item]string {
	t := cmp.t
	all := map[item]string{{db: "functions"}: libraries(t, c)}
	databases := 16
	if c.info(t, "cluster_enabled") == "1" {
		databases = 1
		c.do(t, "READONLY")
	}
	for db := range databases {
		c.do(t, "SELECT", strconv.Itoa(db))
		for _, key := range list(c.do(t, "KEYS", "*")) {
			all[item{strconv.Itoa(db), text(key)}] = cmp.describe(c, text(key))
		}
	}
	c.do(t, "SELECT", "0")
	return all
}

func (cmp comparison) reread(c *conn, it item) string {
	t := cmp.t
	if it.db == "functions" {
		return libraries(t, c)
	}
	c.do(t, "SELECT", it.db)
	defer c.do(t, "SELECT", "0")
	return cmp.describe(c, it.key)
}

func libraries(t *testing.T, c *conn) string {
	var code []any
	for _, library := range list(c.do(t, "FUNCTION", "LIST", "WITHCODE")) {
		code = append(code, fields(library)["library_code"])
	}
	return sorted(code)
}

func sorted(items []any) string {
	var texts []string
	for _, item := range items {
		texts = append(texts, fmt.Sprintf("%q", item))
	}
	slices.Sort(texts)
	return strings.Join(texts, " ")
}

// describe returns a key's type, expiry and value independently of its encoding, or "" if it is absent.
func (cmp comparison) describe(c *conn, key string) string {
	run := func(name string, args ...string) any { // fails if the key expires meanwhile, or the engine lacks the command
		replies, err := c.pipeline(slices.Concat(strings.Fields(name), command{key}, args))
		errtest.Must(cmp.t, err)
		return replies[0]
	}
	var value any = ""
	var members []any
	kind := run("TYPE")
	switch kind {
	case "none":
		return ""
	case "string":
		value = run("GET")
	case "list":
		value = run("LRANGE", "0", "-1")
	case "zset":
		value = run("ZRANGE", "0", "-1", "WITHSCORES")
	case "set":
		members = list(run("SMEMBERS"))
	case "hash":
		for field, content := range fields(run("HGETALL")) {
			members = append(members, []any{field, content, list(run("HPEXPIRETIME", "FIELDS", "1", field))})
		}
		if members == nil { // all fields have expired
			return ""
		}
	case "stream":
		value = cmp.describeStream(fields(run("XINFO STREAM", "FULL", "COUNT", "0")))
	case "array":
		value = []any{run("ARSCAN", "0", "18446744073709551614"), run("ARNEXT")}
	case "vectorset":
		for _, element := range list(run("VRANGE", "-", "+")) {
			members = append(members, []any{element, run("VEMB", text(element)), run("VGETATTR", text(element))})
		}
	default:
		value = run("DUMP")
	}
	return fmt.Sprintf("%s, expiry %s: %q %s", kind, run("PEXPIRETIME"), value, sorted(members))
}

// describeStream leaves out the times at which consumers were seen, which each server takes from its own clock.
func (cmp comparison) describeStream(info map[string]any) []any {
	parts := []any{info["entries"], info["last-generated-id"], info["max-deleted-entry-id"], info["entries-added"]}
	for _, g := range list(info["groups"]) {
		group := fields(g)
		parts = append(parts, "group", group["name"], group["last-delivered-id"])
		for _, entry := range list(group["pending"]) { // ID, consumer, delivery time and count
			if parts = append(parts, list(entry)[:2]); !slices.Contains(cmp.bugs, redeliveries) {
				parts = append(parts, list(entry)[2:])
			}
		}
		if !slices.Contains(cmp.bugs, entriesRead) {
			parts = append(parts, "read", group["entries-read"])
		}
		for _, consumer := range list(group["consumers"]) {
			if fields(consumer)["pel-count"] != "0" || !slices.Contains(cmp.bugs, idleConsumers) {
				parts = append(parts, "consumer", fields(consumer)["name"])
			}
		}
	}
	return parts
}

// awaitReplica waits until a replica has run all that its master has.
func awaitReplica(t *testing.T, master, replica *conn) {
	t.Helper()
	want, _ := strconv.Atoi(master.info(t, "master_repl_offset"))
	waittest.For(t, limit, "the replica catches up", func() bool {
		offset, _ := strconv.Atoi(replica.info(t, "slave_repl_offset"))
		return replica.info(t, "master_link_status") == "up" && offset >= want
	})
}

// differences compares a replica with its master, which must get no writes. Keys may still expire, so a difference
// counts only if the master has the same value before and after the replica is read.
func (cmp comparison) differences(master, replica *conn) map[item]string {
	t := cmp.t
	awaitReplica(t, master, replica)
	want, got, found := cmp.contents(master), cmp.contents(replica), map[item]string{}
	for _, it := range slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(got)) {
		for before, copied := want[it], got[it]; before != copied; {
			before = cmp.reread(master, it)
			awaitReplica(t, master, replica)
			if copied = cmp.reread(replica, it); copied != before && cmp.reread(master, it) == before {
				found[it] = fmt.Sprintf("the master has\n\t%.1000s\nand the replica\n\t%.1000s", before, copied)
				break
			}
		}
	}
	return found
}

// reportDifferences fails the test for each difference, and returns their number.
func (cs *clients) reportDifferences(e engine, master, replica *conn) int {
	found, shown := comparison{cs.t, e.bugs()}.differences(master, replica), 0
	for it, how := range found {
		if shown++; shown <= 5 {
			cs.t.Errorf("%q in database %s differs on %s: %s\nafter\n\t%s", it.key, it.db, replica.RemoteAddr(), how,
				strings.Join(cs.history[it.key], "\n\t"))
		}
	}
	return len(found)
}

func TestComparisonFindsEachKindOfDifferenceLong(t *testing.T) {
	t.Parallel()
	p := startPair(t, redis88, "replica-read-only no")
	changes := [][2]string{
		{"SET missing 1", "DEL missing"}, {"PING", "SET extra 1"}, {"SET string 1", "SET string 2"},
		{"SET expiry 1 EX 5000", "EXPIRE expiry 6000"}, {"RPUSH list a b", "LMOVE list list LEFT RIGHT"},
		{"SADD set a", "SADD set b"}, {"ZADD zset 1 a", "ZADD zset 2 a"}, {"HSET hash a 1", "HSET hash a 2"},
		{"HSET field a 1", "HEXPIRE field 5000 FIELDS 1 a"}, {"XADD stream 1-1 a 1", "XSETID stream 2-1"},
		{"XGROUP CREATE group g 0 MKSTREAM", "XGROUP SETID group g 1-1"}, {"ARSET array 5 a", "ARSET array 5 b"},
		{"VADD vector VALUES 2 1 2 a", "VADD vector VALUES 2 2 1 a"}, {"PING", "COPY string other DB 3"},
	}
	p.master.do(t, "FUNCTION", "LOAD", library("app", 1))
	for _, change := range changes {
		p.write(change[0])
	}
	if found := p.differences(); len(found) != 0 {
		t.Fatalf("equal copies differ: %v", found)
	}
	p.replica.do(t, "FUNCTION", "FLUSH")
	for _, change := range changes {
		p.replica.do(t, strings.Fields(change[1])...)
	}
	if found := p.differences(); len(found) != len(changes)+1 {
		t.Errorf("found %d of %d differences: %v", len(found), len(changes)+1, slices.Collect(maps.Keys(found)))
	}
}
