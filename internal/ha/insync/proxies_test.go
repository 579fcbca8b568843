package insync

import (
	"testing"
	"time"
)

func TestHoldsReplies(t *testing.T) {
	for name, test := range map[string]struct {
		note Note
		want bool
	}{
		"no note":                  {Note{}, false},
		"before the first term":    {Note{RunID: "a"}, false},
		"in its own term":          {Note{RunID: "a", Record: Record{Version: 2, MasterRunID: "a"}}, true},
		"left by an earlier start": {Note{RunID: "b", Record: Record{Version: 2, MasterRunID: "b"}}, false},
		"left on a former replica": {Note{RunID: "a", Record: Record{Version: 2, MasterRunID: "b"}}, false},
	} {
		if got := test.note.HoldsReplies("a"); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestNoticeIsPendingAtTheStartOfTheFirstTerm(t *testing.T) {
	var notice Notice
	now := time.Unix(1, 0)
	for i, poll := range []struct {
		after  time.Duration
		master string
		term   uint64
		want   bool
	}{
		{0, "a", 0, true},
		{time.Minute, "a", 1, true},
		{NoticeTime - 1, "a", 1, true},
		{1, "a", 1, false},
		{0, "a", 5, false},
		{0, "b", 0, false},
		{0, "b", 1, false},
		{time.Minute, "a", 1, true}, // the level was turned on again
	} {
		now = now.Add(poll.after)
		note := Note{RunID: "a", Record: Record{Term: poll.term, MasterRunID: poll.master}}
		if got := notice.Pending(Server{RunID: "a", Master: poll.master == "a", Note: note}, now); got != poll.want {
			t.Errorf("poll %d: got %v, want %v", i, got, poll.want)
		}
	}
}
