package nodesconf

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func id(letter string) string { return strings.Repeat(letter, 40) }

// long expands placeholders such as <a> to 40-character node IDs.
func long(text string) string {
	for _, letter := range strings.Split("abcdefg", "") {
		text = strings.ReplaceAll(text, "<"+letter+">", id(letter))
	}
	return text
}

func parse(t *testing.T, text string) View {
	t.Helper()
	v, err := Parse(long(text))
	errtest.Must(t, err)
	return v
}

// sample has lines as Redis 7.0, Redis 8 and Valkey write them.
const sample = `<b> 10.0.0.2:6379@16379,n2.example slave <a> 0 1700 3 connected
<a> 10.0.0.1:6379@16379,,tls-port=0,shard-id=<f> myself,master - 0 0 3 connected 0-9 12 [0->-<c>] [16383-<-<d>]
<c> fd00::3:6380@16380 master,fail? - 1700 0 2 connected 13-16382

<d> :0@0 master,fail,noaddr - 1700 1600 1 disconnected
<e> 10.0.0.5:6379@16379 handshake - 0 0 0 disconnected
vars currentEpoch 7 other x lastVoteEpoch 5
`

func TestParse(t *testing.T) {
	t.Parallel()
	want := View{Myself: id("a"), CurrentEpoch: 7, LastVote: 5, Migrating: map[int]string{0: id("c")}, Importing: map[int]string{16383: id("d")}, Nodes: []Node{
		{ID: id("b"), Addr: fleet.Addr{Host: "10.0.0.2", Port: 6379}, Replica: true, Follows: id("a"), Reached: true, Answered: true, Epoch: 3},
		{ID: id("a"), Addr: fleet.Addr{Host: "10.0.0.1", Port: 6379}, Reached: true, Epoch: 3, Slots: fleet.SlotsOf(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 12)},
		{ID: id("c"), Addr: fleet.Addr{Host: "fd00::3", Port: 6380}, Failing: true, Epoch: 2, Slots: fleet.AllSlots().Lowest(16383).Without(fleet.AllSlots().Lowest(13))},
		{ID: id("d"), Failing: true, Failed: true, NoAddr: true, Answered: true, Epoch: 1},
		{ID: id("e"), Addr: fleet.Addr{Host: "10.0.0.5", Port: 6379}, Handshake: true},
	}}
	got, err := ParseFile(long(sample))
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); err != nil || diff != "" {
		t.Error(err, diff)
	}
	if first, found := got.Node(id("b")); got.Open().String() != "0,16383" || got.Self().ID != id("a") || !found || !first.Replica {
		t.Errorf("open %s, itself %+v, the first %+v", got.Open(), got.Self(), first)
	}
	for word, want := range map[string]fleet.Addr{
		":6379@16379": {Port: 6379}, "6379": {}, "host:port": {},
		"10.0.0.1:0@16380,n1.example": {Host: "10.0.0.1", Port: 6380}, // a Redis 7.0 peer, as Redis 7.4 shows it over TLS
		"10.0.0.1:7000@16380":         {Host: "10.0.0.1", Port: 7000},
	} {
		if got := parseAddress(word); got != want {
			t.Errorf("%s is read as %v", word, got)
		}
	}
}

func TestDamage(t *testing.T) {
	t.Parallel()
	const own, other, vars = "<a> :0@0 myself,master - 0 0 0 connected", "<b> :0@0 master - 0 0 0 connected\n", "\nvars currentEpoch 1"
	for text, message := range map[string]string{
		"":           "no line has the myself flag",
		other + vars: "no line has the myself flag",
		own + "\n":   "truncated",
		other + "<a> :0@0 myself,master - 0 0 0" + vars:        "line 2: invalid cluster node",
		"a :0@0 myself,master - 0 0 0 connected" + vars:        "invalid cluster node",
		id("A") + " :0@0 myself,master - 0 0 0 connected":      "invalid cluster node",
		"<a> :0@0 myself,slave b 0 0 0 connected" + vars:       "invalid cluster node",
		"<a> :0@0 myself,master - 0 0 x connected" + vars:      "invalid syntax",
		other + other + own + vars:                             "duplicate",
		own + "\n<b> :0@0 myself,master - 0 0 0 connected":     "duplicate",
		own + " 16384" + vars:                                  "16384",
		own + " [16384->-<b>]" + vars:                          "open slot",
		own + " [-1->-<b>]" + vars:                             "open slot",
		own + " [x->-<b>]" + vars:                              "open slot",
		own + " [1-<-b]" + vars:                                "open slot",
		own + vars + " lastVoteEpoch":                          "no value",
		own + "\nvars currentEpoch x lastVoteEpoch 1":          "invalid syntax",
		own + "\nvars currentEpoch 1 lastVoteEpoch minus-one ": "invalid syntax",
	} {
		if _, err := ParseFile(long(text)); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("%q: %v, want %q", text, err, message)
		}
	}
}

func TestFormat(t *testing.T) {
	t.Parallel()
	v := parse(t, sample)
	v.Nodes = v.Nodes[:3]
	want := long(`<b> 10.0.0.2:6379@16379 slave <a> 0 0 3 connected
<a> 10.0.0.1:6379@16379 myself,master - 0 0 3 connected 0-9 12 [0->-<c>] [16383-<-<d>]
<c> fd00::3:6380@16380 master - 0 0 2 connected 13-16382
vars currentEpoch 7 lastVoteEpoch 5
`)
	if got := v.Format(nil); got != want {
		t.Errorf("for Redis 7.0:\n%s", got)
	}
	want = strings.NewReplacer("@16379", "@16379,,tls-port=0,shard-id=of-a", "@16380", "@16380,,tls-port=0,shard-id=of-c").Replace(want)
	if got := v.Format(func(master string) string { return "of-" + master[:1] }); got != want {
		t.Errorf("with shard ids:\n%s", got)
	}
}

// TestMap checks that Map depends only on slot ownership.
func TestMap(t *testing.T) {
	t.Parallel()
	const a, b = "<a> :0@0 myself,master - 0 0 1 connected 1\n", "<b> :0@0 master - 0 0 2 connected "
	one := parse(t, a+b+"2").Map()
	if parse(t, b+"2\n<c> :0@0 master - 0 0 0 connected\n"+a).Map() != one || parse(t, a+b+"3").Map() == one {
		t.Error("the map goes by something else")
	}
}

func TestReport(t *testing.T) {
	t.Parallel()
	v := parse(t, `<a> :0@0 myself,slave <b> 0 0 3 connected
<b> :0@0 master - 0 1 3 connected 1
<c> :0@0 master,fail? - 0 0 2 disconnected 2
<d> :0@0 master - 0 0 1 connected 3
<e> :0@0 master,noaddr - 0 1 0 connected
<f> :0@0 handshake - 0 0 0 connected`)
	layout := func(letters ...string) *fleet.Layout {
		var s fleet.Shard
		for _, l := range letters {
			s.Members = append(s.Members, fleet.ShardMember{ID: id(l)})
		}
		return &fleet.Layout{Shards: []fleet.Shard{s}}
	}
	want := fleet.ClusterReport{ID: id("a"), Epoch: 3, Follows: id("b"), Map: v.Map(),
		Failing: []string{id("c")}, Unreached: []string{id("d"), id("e")}, LostMasters: []string{id("c"), id("d")}, Missing: []string{id("g")}}
	if diff := cmp.Diff(want, v.Report(layout("a", "b", "c", "d", "e", "g")), cmpopts.EquateEmpty()); diff != "" {
		t.Error(diff)
	}
	slices.Reverse(v.Nodes)
	if got := v.Report(layout("b", "c")).Strangers; !slices.Equal(got, []string{id("d"), id("e")}) {
		t.Errorf("strangers: %v", got)
	}
}

// FuzzParse checks that a parsed view has a myself line and survives a round trip through Format.
func FuzzParse(f *testing.F) {
	f.Add(long(sample))
	f.Add(long("<a> :0@0 myself,master - 0 0 0 connected [1->-<b>\x00\nvars"))
	f.Fuzz(func(t *testing.T, text string) {
		v, err := Parse(text)
		if err != nil {
			return
		}
		if !ValidID(v.Self().ID) {
			t.Fatalf("no line of its own in %+v", v)
		}
		again, err := ParseFile(v.Format(nil))
		if err != nil || again.Myself != v.Myself || again.Map() != v.Map() || again.Open().String() != v.Open().String() || again.LastVote != v.LastVote {
			t.Fatalf("%+v is read again as %+v, %v", v, again, err)
		}
	})
}
