package newest_test

import (
	"strings"
	"testing"
)

// The tests in this file play single sequences of the model's events. Start reading here.

func TestStaleReplicaReturnsFirst(t *testing.T) {
	tell(t, layout{servers: 3, voters: 3, aof: true}, `
		n2 loses power
		write and fsync
		all lose power
		n2 starts
		=> n2: unconfirmed n1
		n3 starts
		=> n2: behind n3, n3: leads
		n1 starts
		=> n1: leads, n2: behind n1, n3: yields n1`)
}

func TestWitnessRemembersTheMaster(t *testing.T) {
	tell(t, layout{servers: 2, voters: 3, aof: true}, `
		n2 loses power
		write and fsync
		wait
		n1 loses power
		n2 starts
		=> n2: awaits n1
		n1 starts
		=> n1: leads, n2: behind n1`)
}

func TestReplacedMasterDoesNotResume(t *testing.T) {
	tell(t, layout{servers: 3, voters: 3, aof: true}, `
		write and fsync
		n1 loses power
		=> n2: leads, n3: leads
		n2 leads
		n3 syncs
		write and fsync
		all lose power
		n1 starts
		=> n1: unconfirmed n2
		n3 starts
		=> n1: behind n3, n3: leads`)
}

func TestWipedNodeDoesNotCompleteAMajority(t *testing.T) {
	tell(t, layout{servers: 3, voters: 3, aof: true}, `
		n2 loses power
		write and fsync
		n1 loses power
		n3 has its disk wiped
		n2 starts
		n3 starts
		=> n2: unconfirmed n1, n3: behind n2
		n1 starts
		=> n1: leads, n2: behind n1, n3: behind n1`)
}

func TestReplicaAwaitsTheMasterThatOutlivedIt(t *testing.T) {
	tell(t, layout{servers: 2, voters: 3, aof: true}, `
		n2 stops
		n1 stops
		n2 starts
		=> n2: awaits n1
		n1 starts
		=> n1: leads, n2: yields n1`)
}

// tell plays a story on a settled group whose master is n1. A line is an event or, after "=>", the verdict for each
// server's node that answers.
func tell(t *testing.T, l layout, story string) {
	t.Helper()
	m, events := newModel(l, bug{}), settled
	for line := range strings.Lines(strings.TrimSpace(story)) {
		want, isCheck := strings.CutPrefix(strings.TrimSpace(line), "=> ")
		if !isCheck {
			events += "; " + strings.TrimSpace(line)
			continue
		}
		s := m.play(events)
		m.sample(s)
		var verdicts []string
		for i, node := range names[:m.servers] {
			if v := m.gather(s).Decide(node); s.nodes[i].answers() {
				verdicts = append(verdicts, strings.TrimSpace(node+": "+string(v.Outcome)+" "+v.Node))
			}
		}
		if got := strings.Join(verdicts, ", "); got != want {
			t.Errorf("after %q:\ngot  %s\nwant %s", events, got, want)
		}
	}
}
