package fleet

import "testing"

func TestWaitDiscards(t *testing.T) {
	const unknown = "any writes that only n1 has (the amount is unknown)"
	for _, tc := range []struct {
		awaited, own CopyPosition
		want         string
	}{
		{CopyPosition{Term: "1.2", Offset: 900}, CopyPosition{Term: "1.2", Offset: 400}, "at least 500 bytes of writes that only n1 has"},
		{CopyPosition{Term: "1.2", Offset: 400}, CopyPosition{Term: "1.2", Offset: 400}, unknown},
		{CopyPosition{Term: "1.3", Offset: 900}, CopyPosition{Term: "1.2", Offset: 400}, unknown},
		{CopyPosition{Offset: 900}, CopyPosition{WrittenAt: 86400},
			"any writes that only n1 has, made after 1970-01-02 00:00:00 UTC (the amount is unknown)"},
		{CopyPosition{Term: "1.2", Offset: 900}, CopyPosition{Term: "1.2", Offset: 400, Empty: true},
			"every key that n1 has, because the copy on n2 is empty"},
	} {
		tc.awaited.Node, tc.own.Node = "n1", "n2"
		w := Wait{For: "n1", Copies: []CopyPosition{tc.awaited, tc.own}}
		if got := w.Discards("n2"); got != tc.want {
			t.Errorf("%+v: got %q, want %q", w, got, tc.want)
		}
	}
}
