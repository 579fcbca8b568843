package positions

import (
	"context"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// notes is a board with fixed content.
type notes []string

func (n notes) ExchangeNotes(context.Context, string, string, bool) ([]string, error) { return n, nil }
func (notes) Close() error                                                            { return nil }

func TestLatestAnswerOfANodeCounts(t *testing.T) {
	const older, later = `{"node":"n1","sent":1}`, `{"node":"n1","sent":2}`
	for name, board := range map[string]notes{
		"in order":               {older, later},
		"out of order":           {later, older},
		"before an invalid note": {later, `{"node":"n1","sent":3,"master":"yes"}`},
	} {
		replies := (&Local{node: "n1"}).Replies()
		replies.Read(t.Context(), "n2", board)
		if a, found := replies.Own(); !found || a.Sent != 2 {
			t.Errorf("%s: got %+v, want the answer that was sent at 2", name, a)
		}
	}
}

func TestReplicaAwaitsTheNodeThatWasElectedForItsData(t *testing.T) {
	elected := fleet.Addr{Host: "10.0.0.1"}
	servers := []fleet.Member{{Node: "n1", Addr: elected}, {Node: "n2"}, {Node: "n3"}}
	synced := newest.Answer{Data: true, Position: newest.Elected("").Position}
	for name, tc := range map[string]struct {
		seed *fleet.Seed
		own  newest.Answer
		want newest.Outcome
	}{
		"it is empty":          {&fleet.Seed{Master: elected}, newest.Answer{}, newest.Awaits},
		"it has other data":    {&fleet.Seed{Master: elected}, newest.Answer{Data: true}, newest.Awaits},
		"it has synced":        {&fleet.Seed{Master: elected}, synced, newest.Leads},
		"no node had data":     {&fleet.Seed{Master: elected, Fresh: true}, newest.Answer{}, newest.Leads},
		"the group has formed": {nil, newest.Answer{}, newest.Leads},
	} {
		replies := (&Local{node: "n2", goal: &fleet.InstanceGoal{Servers: servers, Seed: tc.seed}}).Replies()
		replies.Read(t.Context(), "n3", notes{`{"node":"n3","counts":true}`})
		tc.own.Node, tc.own.Counts = "n2", true
		if got := replies.Copies(tc.own, nil).Verdict(); got.Outcome != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
