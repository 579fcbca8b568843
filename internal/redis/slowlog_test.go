package redis

import (
	"fmt"
	"testing"
)

func TestParseSlowLog(t *testing.T) {
	t.Parallel()
	entry := func(words ...any) any {
		return []any{int64(1), int64(1_800_000_000), int64(12_000), words, "127.0.0.1:5", ""}
	}
	reply := []any{entry("set", "k", "v"), entry("config", "set", "requirepass", "p"), entry("auth", "p"), entry("flushall"), entry(), "x"}
	for withArguments, want := range map[bool]string{
		false: "SET[] CONFIG[] AUTH[] FLUSHALL[] ",
		true:  "SET[k v]127.0.0.1:5 CONFIG[set (redacted)]127.0.0.1:5 AUTH[(redacted)]127.0.0.1:5 FLUSHALL[]127.0.0.1:5 ",
	} {
		got := ""
		for _, e := range parseSlowLog(reply, withArguments) {
			if got += fmt.Sprintf("%s%v%s ", e.Command, e.Arguments, e.Client); e.Micros != 12_000 || e.At.Unix() != 1_800_000_000 {
				t.Errorf("%+v", e)
			}
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
