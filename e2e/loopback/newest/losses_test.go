package newest

import (
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// scripted builds a history in which n1 acknowledges write 1 at second 0, and n3 later becomes master without it.
// Each line is "SECOND NODE WHAT", where WHAT is an action, "loading", or "has", "saved" or "leads" for a sample.
func scripted(t *testing.T, script string) history {
	var h history
	for line := range strings.SplitSeq("0 n1 leads; "+script, "; ") {
		words := strings.Fields(line)
		seconds, err := strconv.ParseFloat(words[0], 64)
		errtest.Must(t, err)
		e := entry{at: time.Duration(seconds * float64(time.Second)), server: server{words[1], 6379}}
		s := &sample{asked: e.at, writes: big.NewInt(1 << 1), appending: true, master: words[1] == "n1", lastSave: words[2]}
		switch words[2] {
		case "has", "saved":
			e.sample = s
			h = append(h, e)
		case "loading":
			e.loading = true
			h = append(h, e)
		case "leads":
			s.master, s.writes = true, new(big.Int)
			h = append(h, entry{at: e.at, server: e.server, sample: s}, entry{at: e.at, server: e.server, write: &write{id: len(h) + 1}})
		default:
			e.action = words[2]
			h = append(h, e)
		}
	}
	return h
}

func TestLosses(t *testing.T) {
	const onTwo = "0.2 n1 has; 0.2 n2 has; 2 n1 has; 2 n2 has; "
	for _, c := range []struct {
		name           string
		kind           kind
		script         string
		required, race bool
	}{
		{"on two disks", withAOF, onTwo + "3 n1 kill; 3 n2 kill; 9 n3 leads", true, false},
		{"perhaps not synced", withAOF, "0.2 n1 has; 0.2 n2 has; 1 n1 has; 1 n2 has; 1.1 n1 kill; 1.1 n2 kill; 9 n3 leads", false, false},
		{"one of two disks wiped", withAOF, onTwo + "3 n1 kill; 3 n2 kill; 4 n2 wipe; 9 n3 leads", false, false},
		{"only in memory", withSnapshots, onTwo + "3 n1 kill; 3 n2 kill; 9 n3 leads", false, false},
		{"in two snapshots", withSnapshots, onTwo + "2.5 n1 saved; 2.5 n2 saved; 3 n1 kill; 3 n2 kill; 9 n3 leads", true, false},
		{"saved by two stops", withSnapshots, onTwo + "3 n1 stopped; 3 n2 stopped; 9 n3 leads", true, false},
		{"in a running replica", withSnapshots, onTwo + "3 n1 kill; 9 n3 leads", true, false},
		{"in a paused replica", withSnapshots, onTwo + "3 n1 kill; 3 n2 pause; 9 n3 leads", false, false},
		{"on a node that returned", cluster, "0.2 n1 has; 2 n1 has; 3 n1 kill; 4 n1 start; 9 n3 leads", true, false},
		{"on a node that returned too late", cluster, "0.2 n1 has; 2 n1 has; 3 n1 kill; 8 n1 start; 9 n3 leads", false, false},
		{"on a master that returned at once", cluster, "0.2 n1 has; 2 n1 has; 7 n1 kill; 8 n1 start; 9 n3 leads", true, false},
		{"just resumed", withAOF, onTwo + "3 n1 kill; 8 n3 resume; 9 n3 leads", true, true},
		{"resumed long before", withAOF, onTwo + "3 n1 kill; 3 n3 resume; 9 n3 leads", true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := scripted(t, c.script).losses(c.kind, []int{0})
			if len(got) != 1 || got[0].required != c.required || got[0].race != c.race {
				t.Errorf("got %#v, want one loss with required=%t and race=%t", got, c.required, c.race)
			}
		})
	}
	h := scripted(t, "1 n1 pause; 5 n2 leads; 6 n2 kill; 7 n1 resume; 7.5 n1 has")
	h = append(h, entry{at: 8 * time.Second, server: server{"n1", 6379}, write: &write{id: 1}})
	h = append(h[:1], h[2:]...) // write 1 is acknowledged only after n2 replaced n1
	h = append(h, scripted(t, "9 n1 has; 20 n3 leads")[2:]...)
	if got := h.losses(withAOF, []int{0}); len(got) == 0 || slices.ContainsFunc(got, func(l loss) bool { return l.required }) {
		t.Errorf("the writes of a replaced master may be lost, but got %#v", got)
	}
	for successor, race := range map[string]bool{"9 n3 leads": true, "20 n3 leads": false} {
		h = append(scripted(t, "1 n1 pause; 7 n1 resume"), entry{at: 8 * time.Second, server: server{"n1", 6379}, write: &write{id: 9}})
		h = append(h[:1], h[2:]...)
		h = append(h, scripted(t, successor)[2:]...)
		if got := h.losses(withAOF, []int{0}); len(got) != 1 || got[0].race != race {
			t.Errorf("a write just after the master resumed, then %s: got %#v, want race=%t", successor, got, race)
		}
	}
	if got := scripted(t, onTwo+"3 n3 kill").losses(withAOF, []int{0}); got != nil {
		t.Errorf("the master has every write, but got %v", got)
	}
}
