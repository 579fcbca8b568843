package specdiff

import "testing"

func TestDirectivesAreShownAsInAPlan(t *testing.T) {
	for want, l := range map[string]Line{
		`config.hz: 1 → 2`:                      {Key: "config.hz", From: `["1"]`, To: `["2"]`},
		`config.x: not set → [2]`:               {Key: "config.x", To: `[2]`},
		`config.hz: not set → 2`:                {Key: "config.hz", To: `2`},
		`config.save: "" → ["60 1","10 9"]`:     {Key: "config.save", From: `[""]`, To: `["60 1","10 9"]`},
		`user.a.commands: ["+get"] → ["+@all"]`: {Key: "user.a.commands", From: `["+get"]`, To: `["+@all"]`},
	} {
		if got := l.Change(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
