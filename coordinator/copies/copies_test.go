package copies

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestWhatClosesTheGate(t *testing.T) {
	now := time.Unix(1000, 0)
	bug, family := []fleet.EngineBug{{KeyType: "hash"}}, []fleet.EngineBug{{KeyType: "hash", Family: true}}
	for name, c := range map[string]struct {
		result                  Result
		rollout, family, urgent State
	}{
		"equal":                    {Result{Ended: now}, Open, Open, Open},
		"different":                {Result{Ended: now, Differing: 1}, Closed, Closed, Closed},
		"different, then an error": {Result{Ended: now, Differing: 1, Err: "EOF"}, Closed, Closed, Closed},
		"hot":                      {Result{Ended: now, Uncompared: 1, Hot: 1}, Closed, Open, Open},
		"hot long ago":             {Result{Ended: now.Add(-time.Minute), Uncompared: 1, Hot: 1}, Closed, Due, Due},
		"an error":                 {Result{Ended: now, Err: "EOF"}, Failed, Failed, Open},
		"an error long ago":        {Result{Ended: now.Add(-time.Minute), Err: "EOF"}, Due, Due, Due},
	} {
		c.result.Began = c.result.Ended
		check := func(r Request, want State) {
			got, why := Decide(r, func(Request) *Result { return &c.result }, now, "")
			if got != want || (why == "") != (name == "equal") {
				t.Errorf("%s, %+v: state %d (%s), want %d", name, r, got, why, want)
			}
		}
		check(Request{Bugs: bug}, c.rollout)
		check(Request{Bugs: family}, c.family)
		check(Request{Bugs: bug, Urgent: true}, c.urgent)
	}
}
