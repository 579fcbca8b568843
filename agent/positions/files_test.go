package positions

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/kept"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestApplies(t *testing.T) {
	identity := func(id string) step { return func(r *rig) { r.in.Goal.GroupID, r.in.Facts.Identity = "ours", id } }
	check(t, func(r *rig) bool { return Applies(&r.in.Goal, r.in.Facts) }, cases[bool]{
		"a Sentinel group":           {when{}, true},
		"a shard":                    {when{cluster}, true},
		"a single server":            {when{func(r *rig) { r.in.Goal.Servers = r.in.Goal.Servers[:1] }}, false},
		"the replication topology":   {when{func(r *rig) { r.in.Goal.Monitor = nil }}, false},
		"the files of this group":    {when{identity("ours")}, true},
		"no files yet":               {when{identity("")}, true},
		"the files of another group": {when{identity("theirs")}, false},
	})
}

func TestEachShardHasItsOwnRecord(t *testing.T) {
	inShard := func(number int) step {
		return func(r *rig) {
			r.in.Goal.Cluster.Shards = []fleet.Shard{{Number: number, Members: []fleet.ShardMember{{}}}}
		}
	}
	check(t, history, cases[string]{
		"the same shard": {when{cluster, inShard(1), replica}, "1.2 a"},
		"another shard":  {when{cluster, inShard(1), replica, inShard(2)}, ""},
	})
}

// logs gives the stopped server an AOF that had 140 bytes at the last sample, and last changed at the given time after it.
func logs(size int64, afterSample time.Duration) step {
	return func(r *rig) {
		at := r.stored().record.Taken + int64(afterSample.Seconds())
		r.files = newest.Files{Data: true, AOF: newest.AOF{Seq: 1, Size: size}, Logged: at, Modified: at}
	}
}

func TestAnswerAtRest(t *testing.T) {
	wiped := func(r *rig) { r.files = newest.Files{} }
	seat := func(slots, follows string) step {
		return func(r *rig) { r.in.Facts.Memory.Seat.Slots, r.in.Facts.Memory.Seat.Follows = slots, follows }
	}
	check(t, func(r *rig) string {
		r.run(stops("n1"), poll)
		a := r.last
		return namesOfSet(map[string]bool{"master": a.Master, "complete": a.Complete, "blank": a.Blank, "stale": a.Stale})
	}, cases[string]{
		"a master with its whole AOF": {when{aofSize(140), master, logs(140, 0)}, "complete master"},
		"files that may be a disk's copy": {when{aofSize(140), master, logs(140, 0),
			func(r *rig) { r.in.Facts.Memory.Boot = UnknownBoot }}, "master"},
		"a shard's master":                {when{cluster, seat("0-99", "")}, "master"},
		"a shard's replica":               {when{cluster, seat("0-99", "id")}, ""},
		"neither keys nor a record":       {when{ledBy("n2"), wiped}, "blank"},
		"a record without keys":           {when{replica, wiped}, ""},
		"a new group":                     {when{ledBy("n2"), wiped, func(r *rig) { r.in.Goal.Seed = &fleet.Seed{} }}, ""},
		"a write 5 s after the sample":    {when{aofSize(140), replica, logs(150, 5*time.Second)}, ""},
		"the same in a synchronous group": {when{synchronous, aofSize(140), replica, logs(150, 5*time.Second)}, "stale"},
	})
}

// A start cuts off a torn write, which changes the time of the AOF. The held files show the position before that.
func TestTruncationDoesNotMakeACopyStale(t *testing.T) {
	held := func(id string, written, afterSample int64) step {
		return func(r *rig) {
			p := newest.Position{ReplID: id, Written: written, At: r.stored().record.Taken + afterSample}
			errtest.Must(r.t, kept.Hold(r.dir, errtest.Value(json.Marshal(p))))
		}
	}
	grown := func(r *rig) { r.run(aofSize(140), replica, logs(150, time.Minute), stops("n1")) }
	check(t, func(r *rig) bool { poll(r); return r.published().Stale }, cases[bool]{
		"no files are held":               {when{grown}, true},
		"the held files have every write": {when{grown, held("a", 110, 0)}, false},
		"they lack a write":               {when{grown, held("a", 109, 0)}, true},
		"they are of another term":        {when{grown, held("b", 110, 0)}, true},
		"they are older than the sample":  {when{grown, held("a", 110, -1)}, true},
	})
}

func TestDescribe(t *testing.T) {
	dir := t.TempDir()
	const snapshot = "REDIS0009\xfa\x05ctime\x0210\xfe\x00\x00\x01k\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00" // saved at 10 s
	for name, at := range map[string]int64{"dump.rdb": 20, "appendonly.aof": 30} {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(snapshot), 0o600))
		errtest.Must(t, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Unix(at, 0)))
	}
	files := errtest.Value(rdb.Inspect(dir, rdb.DefaultNames()))
	for aof, want := range map[bool]newest.Files{
		false: {Data: true, Saved: 10, Modified: 30},
		true:  {Data: true, Saved: 10, Modified: 30, Logged: 30, AOF: newest.AOF{Created: 10, Seq: 1, Size: int64(len(snapshot))}},
	} {
		if got := Describe(files, aof); got != want {
			t.Errorf("with the AOF on: %t, got %+v, want %+v", aof, got, want)
		}
	}
}
