package positions

import (
	"context"
	"testing"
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
