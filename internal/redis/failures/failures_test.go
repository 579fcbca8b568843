package failures

import (
	"fmt"
	"strings"
	"testing"
)

const full = "ERR non scaling filter is full"

func logged(pid int, from, reply, command string) string {
	sides := map[string]string{"master": "replica is sending an error to its master",
		"AOF": "server is sending an error to its AOF-loading-client", "replica": "master is sending an error to its replica"}
	return fmt.Sprintf("%d:S 01 Jan 2026 00:00:00.000 # == CRITICAL == This %s: '-%s' after processing the command '%s'\n",
		pid, sides[from], reply, command)
}

func TestInLog(t *testing.T) {
	for _, c := range []struct{ log, want string }{
		{logged(1, "master", full, "bf.add"), "harmless"},
		{logged(1, "master", full, "BF.MADD"), "harmless"},
		{logged(1, "AOF", full, "exec"), "harmless"},
		{logged(1, "master", full, "cf.add"), "CF.ADD failed with ERR"},
		{logged(1, "master", "WRONGTYPE Operation against a key", "bf.add"), "BF.ADD failed with WRONGTYPE"},
		{logged(1, "master", "CMS: key does not exist", "cms.incrby"), "CMS.INCRBY failed with CMS"},
		{logged(1, "master", "secret is wrong", "x.y"), "X.Y failed"},
		{logged(1, "AOF", "NOPERM ACLs rules changed", "exec"), "a command in a transaction or script failed with NOPERM"},
		{logged(1, "master", "ERR unknown command 'BF.ADD', with args beginning with: '"+full+
			"' after processing the command 'bf.add' ", "<unknown>"), "unknown command 'BF.ADD'"},
		{logged(1, "replica", "ERR Unrecognized REPLCONF option", "replconf"), ""},
		{"1:S * Latest backlog is: '" + logged(1, "master", "OOM", "set"), ""},
		{logged(2, "master", "OOM", "set"), ""},
	} {
		got := ""
		for _, f := range OfProcess(InLog(c.log), 1, 1) {
			if got = f.String(); f.Harmless {
				got = "harmless"
			}
		}
		if got != c.want {
			t.Errorf("%sgot %q, want %q", c.log, got, c.want)
		}
	}
}

func TestFatal(t *testing.T) {
	failed := logged(7, "master", "OOM", "set")
	if _, fatal := Fatal(failed, 7); fatal {
		t.Error("a failure that the process survived counts as the cause of its exit")
	}
	if f, _ := Fatal(failed+"7:S # Guru Meditation: This replica panicked sending an error\n", 7); f.command != "set" {
		t.Errorf("got %s", f)
	}
}

func TestWatch(t *testing.T) {
	type poll struct {
		failed, excusable int64
		state, log        string
	}
	harmless, other := logged(1, "master", full, "bf.add"), logged(1, "master", "WRONGTYPE", "bf.add")
	denied := logged(1, "AOF", "NOPERM", "exec")
	for name, c := range map[string]struct {
		polls   []poll
		skipped int64
	}{
		"harmless failures":              {[]poll{{1, 1, "", harmless}, {9000, 9000, "", ""}}, 0},
		"another command, not logged":    {[]poll{{1, 1, "", harmless}, {9000, 8999, "", harmless}}, 1},
		"another error":                  {[]poll{{3, 3, "", harmless + other + harmless}, {4, 4, "", harmless}}, 1},
		"after errors to clients":        {[]poll{{0, 50, "", ""}, {1, 50, "", ""}}, 1},
		"in the AOF":                     {[]poll{{5, 0, "unlinked", ""}, {6, 1, "", harmless}}, 0},
		"in the AOF, seen after linking": {[]poll{{2, 0, "unlinked", denied}, {5, 0, "", denied}, {5, 0, "", denied}}, 0},
		"in the AOF and from the master": {[]poll{{2, 0, "", denied + other}}, 1},
		"after those in the AOF":         {[]poll{{1, 0, "", denied}, {2, 0, "", denied}}, 1},
		"before the first poll":          {[]poll{{2, 0, "", ""}}, 2},
		"between two terms as a replica": {[]poll{{1, 0, "", ""}, {1, 7, "unlinked", ""}, {1, 7, "", ""}}, 1},
		"after a reset of the counters":  {[]poll{{5, 0, "unlinked", ""}, {1, 0, "reset", ""}}, 1},
		"harmless ones after a reset":    {[]poll{{0, 50, "", ""}, {3, 3, "reset", harmless}}, 0},
	} {
		var w Watch
		var counts Counts
		for _, p := range c.polls {
			counts = Counts{Failed: p.failed, Excusable: p.excusable, Commands: 100, Linked: p.state != "unlinked"}
			if p.state == "reset" {
				counts.Commands = 10
			}
			w.Update(counts, InLog(p.log))
		}
		if others := counts.Skipped(w.Baseline); w.Skipped != c.skipped || others != c.skipped {
			t.Errorf("%s: the agent counts %d skipped writes and others %d, want %d", name, w.Skipped, others, c.skipped)
		}
	}
}

func TestExcusable(t *testing.T) {
	info := strings.Join([]string{"# Commandstats", "cmdstat_BF.ADD:calls=9,rejected_calls=4,failed_calls=2",
		"cmdstat_set:calls=9,rejected_calls=0,failed_calls=8", "errorstat_CMS_:count=30", ""}, "\r\n")
	if got := Excusable(info); got != 2 {
		t.Errorf("without CMS.INCRBY: got %d, want 2", got)
	}
	if got := Excusable(info + "cmdstat_cms.incrby:calls=9,rejected_calls=0,failed_calls=3\r\n"); got != 32 {
		t.Errorf("got %d, want 32", got)
	}
}
