package settings

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/redis"
)

func TestAOFRepairIsDue(t *testing.T) {
	t.Parallel()
	// Each letter is a poll, 20 s after the previous one.
	polls := map[rune]func(*redis.Info){
		'.': func(*redis.Info) {},
		'e': func(i *redis.Info) { i.AOFOK = false },
		'E': func(i *redis.Info) { i.AOFOK, i.AOFRewrite = false, true },
		'm': func(i *redis.Info) { i.ErrorCounts = map[string]int64{"MISCONF": 3} },
		's': func(i *redis.Info) { i.SaveOK, i.SaveStops = false, true },
		'b': func(i *redis.Info) { i.Snapshot = true },
		'r': func(i *redis.Info) { i.AOFRewrite = true },
		'f': func(i *redis.Info) { i.AOFRewriteFailed = true },
		'o': func(i *redis.Info) { i.AOF = false },
		'n': func(i *redis.Info) { i.RunID = "new" },
	}
	for name, c := range map[string]struct{ polls, want string }{
		"no error":                         {"..r..f", "      "},
		"once the disk works":              {".ee.r....", "   ^     "},
		"an error that no poll saw":        {".mmmmm", " ^    "},
		"after a snapshot":                 {"ebb.", "   ^"},
		"not while snapshots fail":         {"ess.", "   ^"},
		"an earlier rewrite does not help": {"Er.", "  ^"},
		"an error during the rewrite":      {"e.Er..", " ^  ^ "},
		"a failed rewrite":                 {"e.fff....", " ^  ^    "},
		"the AOF is turned off":            {"eo.", "   "},
		"the server has restarted":         {"enn", "   "},
	} {
		r, now, got := &aofRepair{}, time.Now(), ""
		for _, poll := range c.polls {
			info := redis.Info{AOF: true, AOFOK: true, SaveOK: true}
			polls[poll](&info)
			now = now.Add(20 * time.Second)
			if r.observe(&info, now) {
				r.triedAt, r.requested, got = now, true, got+"^"
			} else {
				got += " "
			}
		}
		if got != c.want {
			t.Errorf("%s: the rewrites of %q are %q, want %q", name, c.polls, got, c.want)
		}
	}
}
