package traffic

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func sender(name string, rates ...CommandRate) Client {
	c := Client{Address: name + ":1", Name: name, Connections: 1, Main: rates}
	for _, r := range rates {
		c.Commands += r.Rate
	}
	return c
}

func describeTimes(r Ranking) string {
	var lines []string
	for _, c := range r.Clients {
		share := "-"
		if c.TimeShare != nil {
			share = fmt.Sprintf("%.0fms %.0f%%", *c.Time, 100**c.TimeShare)
		}
		lines = append(lines, fmt.Sprint(c.Name, " ", share, " ", c.Main, c.TopBy))
	}
	return strings.Join(lines, "; ")
}

// TestTheTopClientByEachMeasureIsListed asks a proxy and the ranking for only one client.
func TestTheTopClientByEachMeasureIsListed(t *testing.T) {
	all := Clients{}
	for i := range 10 {
		all.Add(sender(fmt.Sprint("web", i), CommandRate{"get", 1000}))
	}
	all.Add(sender("cron", CommandRate{"keys", 1}, CommandRate{"get", 5}, CommandRate{"exec", 1}, CommandRate{"object|freq", 2}))
	all.Add(sender("cron", CommandRate{"keys", 1}))
	all.Add(Client{Address: "a:1", Name: "leak", Connections: 50})
	all.Add(Client{Address: "b:1", Name: "deaf", Connections: 1, Buffered: 1 << 20})
	all.Add(Client{Address: "c:1", Name: "upload", Connections: 1, BytesIn: 1 << 20})
	master := ServerSample{Total: Costs{"get": {1000, 2000}, "keys": {1000, 90_000}, "exec": {1, 1e6}}, Recent: Costs{"keys": {2, 80_000}}}

	r := Merge(1, map[string]ProxySample{"p1": all.Summarize(1)}, nil, []ServerSample{master})
	const want = "web0 2ms 2% [{GET 1000}] [commands]; upload 0ms 0% [] [bytes]; " +
		"cron 80ms 80% [{KEYS 2} {GET 5} {OBJECT FREQ 2}] [time]; leak 0ms 0% [] [connections]; deaf 0ms 0% [] [buffered]"
	if got := describeTimes(r); got != want || r.Omitted != 9 {
		t.Errorf("%d omitted:\n got %s\nwant %s", r.Omitted, got, want)
	}
}

func TestUnknownTimesAreNotZero(t *testing.T) {
	old := map[string]ProxySample{"p1": {Clients: []Client{{Name: "old", Commands: 9}, sender("new", CommandRate{"get", 1})}}}
	full := ServerSample{Total: Costs{"get": {1, 1000}}, Connections: []Connection{{Client: Client{Name: "listed", Unmeasured: true}}}}
	for want, servers := range map[string][]ServerSample{
		"old - [] [commands]; new 1ms 100% [{GET 1}] [time connections]; listed - [] []": {full},
		"old - [] [commands]; new - [{GET 1}] [connections]":                             nil,
	} {
		if got := describeTimes(Merge(10, old, nil, servers)); got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

func TestSlotOfADisplayedKey(t *testing.T) {
	long := strings.Repeat("x", 300)
	for name, known := range map[string]bool{"k": true, "": true, `"k"`: true, "\xff\n": true, "{tag}" + long: true,
		long: false, long + "{tag}": false, "{}" + long: false, "{" + long + "}": false} {
		slot, ok := hottest([]Key{{Name: Shorten(name)}}, 1)[0].Slot()
		if ok != known || ok && slot != fleet.SlotOf(name) {
			t.Errorf("%.20q: slot %d, known: %v", name, slot, ok)
		}
	}
}
