package switchover

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	downAfter = 5 * time.Second
	lineage   = "aaaaaaaaaaaaaaaa"
	offset    = 1000
)

func at(n int) fleet.Member {
	return fleet.Member{Node: "n" + string(rune('0'+n)), Addr: fleet.Addr{Host: "10.0.0." + string(rune('0'+n)), Port: 6379}}
}

func params() Params {
	return Params{DownAfter: downAfter, Master: at(1), Ask: at(2), Epoch: 7, ReplID: lineage, Offset: offset}
}

// inSync returns facts in which all replicas are in sync, so Next returns Ask.
func inSync() Facts {
	f := Facts{Left: Pause(downAfter)}
	for n := 1; n <= 3; n++ {
		s := Server{Node: at(n).Node, Addr: at(n).Addr, Role: fleet.RoleReplica, Master: at(1).Addr, LinkUp: true, ReplID: lineage, Offset: offset, Priority: 100}
		if n == 1 {
			s.Role, s.Master = fleet.RoleMaster, fleet.Addr{}
		}
		f.Servers = append(f.Servers, s)
		f.Sentinels = append(f.Sentinels, Sentinel{Node: at(n).Node, Addr: at(n).Addr, Answered: true, Names: at(1).Addr, Flags: "master", Epoch: 7,
			Entries: []fleet.SeenInstance{{Addr: at(2).Addr, Promotable: true}, {Addr: at(3).Addr, Promotable: true}}})
	}
	return f
}

// promoted returns facts in which n2 is promoted and two sentinels name it.
func promoted() Facts {
	f := inSync()
	f.Asked, f.SinceAsked = true, time.Second
	f.Servers[1] = Server{Node: "n2", Addr: at(2).Addr, Role: fleet.RoleMaster, ReplID: "b", ReplID2: lineage, SecondOffset: offset + 1, Offset: 5000, Priority: 100}
	for i := range 2 {
		f.Sentinels[i].Names, f.Sentinels[i].Epoch = at(2).Addr, 8
	}
	return f
}

// busy returns facts in which the requested failover is in progress.
func busy() Facts {
	f := inSync()
	f.Asked, f.SinceAsked = true, time.Second
	f.Sentinels[1].Flags = "master,failover_in_progress"
	return f
}

// TestReplicaThatJustCrashed checks that the switchover waits until the sentinel marks the replica
// as down.
func TestReplicaThatJustCrashed(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]Action{"slave,disconnected": Wait, "s_down,slave,disconnected": RequestFailover, "slave": RequestFailover} {
		down, restarted := Server{Node: "n3", Addr: at(3).Addr, Error: "connection refused", Gone: true}, Server{Node: "n3", Addr: at(3).Addr, Role: fleet.RoleReplica, Master: at(1).Addr}
		for _, replica := range []Server{down, restarted} {
			f := inSync()
			f.Servers[2], f.Sentinels[1].Entries[1] = replica, fleet.SeenInstance{Addr: at(3).Addr, Flags: flags}
			if got := Next(params(), f); got.Do != want {
				t.Errorf("%s, %+v: %+v", flags, replica, got)
			}
		}
	}
}

func TestReplicaThatSkippedWrites(t *testing.T) {
	t.Parallel()
	p, f := params(), inSync()
	f.Servers[2].Skipped, f.Since = true, CatchUp(downAfter)
	if got := Next(p, f); got.Do != Abort || !strings.Contains(got.Why, "n3 has skipped writes") {
		t.Errorf("%+v", got)
	}
}

// TestFailedRequest checks that writes are not paused while a replica that Sentinel could promote is
// disconnected or unresponsive.
func TestFailedRequest(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		edit    func(s *Server)
		message string
	}{
		"all in sync":                    {func(*Server) {}, ""},
		"one is cut off":                 {func(s *Server) { s.LinkUp = false }, "n3 has no link"},
		"one that cannot be promoted is": {func(s *Server) { s.LinkUp, s.Priority = false, 0 }, "does not know yet"},
		"one that does not answer may be": {func(s *Server) {
			*s = Server{Node: "n3", Addr: at(3).Addr, Error: "refused", Role: fleet.RoleReplica, Priority: 100}
		}, "n3 is not responding"},
		"one that reports the master role": {func(s *Server) { s.LinkUp, s.Role = false, fleet.RoleMaster }, ""},
	} {
		f := inSync()
		tt.edit(&f.Servers[2])
		if got := WhyNotReady(params(), f); !strings.Contains(got, tt.message) || (got == "") != (tt.message == "") {
			t.Errorf("%s: %q, want %q", name, got, tt.message)
		}
	}
}

// TestStaleRole checks that a switchover waits for a sentinel that could undo the promotion (hazard S25).
func TestStaleRole(t *testing.T) {
	t.Parallel()
	for i := range inSync().Sentinels {
		f := inSync()
		s := &f.Sentinels[i]
		s.WouldDemote = []fleet.Addr{f.Servers[2].Addr}
		want := "the sentinel on " + s.Node + " does not know yet that the server on n3 is a replica"
		if s.Addr == params().Ask.Addr { // it knows which replica it promotes
			want = ""
		}
		if got := WhyNotReady(params(), f); got != want {
			t.Errorf("%s: %q, want %q", s.Node, got, want)
		}
	}
}

// TestNextBeforeAsking checks that a failover is requested only while writes are paused and every
// promotable replica has all acknowledged writes (hazard S13).
func TestNextBeforeAsking(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		edit    func(f *Facts)
		want    Action
		message string
	}{
		"all in sync":                     {func(*Facts) {}, RequestFailover, "offset 1000"},
		"a replica is ahead by a PING":    {func(f *Facts) { f.Servers[2].Offset++ }, RequestFailover, ""},
		"one is behind":                   {func(f *Facts) { f.Servers[2].Offset-- }, Wait, "n3 is at offset 999"},
		"one is behind for too long":      {func(f *Facts) { f.Servers[2].Offset--; f.Since = CatchUp(downAfter) }, Abort, "n3 is at offset 999"},
		"in sync in the last moment":      {func(f *Facts) { f.Since = CatchUp(downAfter) }, RequestFailover, ""},
		"a silent one is no evidence":     {func(f *Facts) { f.Servers[2] = Server{Node: "n3", Addr: at(3).Addr, Error: "refused"} }, Wait, "n3 is not responding"},
		"both are silent":                 {func(f *Facts) { f.Servers[0].Error, f.Sentinels[1].Error = "x", "x" }, Wait, "master on n1"},
		"stopped, and no master any more": {func(f *Facts) { f.Stop, f.Servers[0].Role = true, fleet.RoleReplica }, Abort, "was cancelled"},
		"no master, and no pause":         {func(f *Facts) { f.Servers[0].Role, f.Left = fleet.RoleReplica, 0 }, Abort, "no longer the master"},
		"no pause, and TILT":              {func(f *Facts) { f.Sentinels[1].Tilt, f.Left = true, 0 }, Abort, "pause"},
		"one is behind, almost too long":  {func(f *Facts) { f.Servers[2].Offset--; f.Since = CatchUp(downAfter) - 1 }, Wait, "n3"},
		"one is of another lineage":       {func(f *Facts) { f.Servers[2].ReplID = "other" }, Wait, "n3"},
		"one is silent and could be it":   {func(f *Facts) { f.Servers[2].Error = "refused" }, Wait, "n3 is not responding (refused)"},
		"one is silent and counted out":   {func(f *Facts) { f.Servers[2].Error = "refused"; f.Sentinels[1].Entries[1].Promotable = false }, RequestFailover, ""},
		"one is behind and seen as lost":  {func(f *Facts) { f.Servers[2].Offset--; f.Sentinels[1].Entries[1].Promotable = false }, Wait, "n3"},
		"one never may be promoted": {func(f *Facts) {
			f.Servers[2].Priority, f.Servers[2].Offset = 0, 0
			f.Sentinels[1].Entries[1].Promotable = false
		}, RequestFailover, ""},
		"the sentinel does not know that":   {func(f *Facts) { f.Servers[2].Priority = 0 }, Wait, "does not know yet"},
		"no replica can be promoted":        {func(f *Facts) { f.Sentinels[1].Entries = nil }, Wait, "sees no promotable replica"},
		"no replica can be promoted at all": {func(f *Facts) { f.Sentinels[1].Entries = nil; f.Since = CatchUp(downAfter) }, Abort, "sees no promotable replica"},
		"the master is silent":              {func(f *Facts) { f.Servers[0].Error = "timeout" }, Wait, "master on n1 is not responding"},
		"the master is shutting down":       {func(f *Facts) { f.Servers[0].Ending = true }, Abort, "is shutting down"},
		"the master gave way":               {func(f *Facts) { f.Servers[0].Role = fleet.RoleReplica }, Abort, "no longer the master"},
		"the master started again":          {func(f *Facts) { f.Servers[0].ReplID = "new" }, Abort, "no longer the master"},
		"the pause is about to end":         {func(f *Facts) { f.Left = Pause(downAfter)/2 - 1 }, Abort, "pause"},
		"the pause ended":                   {func(f *Facts) { f.Left = 0 }, Abort, "pause"},
		"held up before it asked":           {func(f *Facts) { f.Late, f.Since = true, CatchUp(downAfter) }, Abort, "stalled"},
		"held up, and there is time":        {func(f *Facts) { f.Late, f.Since = true, CatchUp(downAfter)-1 }, RequestFailover, ""},
		"just enough is left":               {func(f *Facts) { f.Left = Pause(downAfter) / 2 }, RequestFailover, ""},
		"it is cancelled":                   {func(f *Facts) { f.Stop = true }, Abort, "was cancelled"},
		"the sentinel is silent":            {func(f *Facts) { f.Sentinels[1].Error = "timeout" }, Wait, "sentinel on n2 is not responding"},
		"another sentinel is silent":        {func(f *Facts) { f.Sentinels[0].Error = "timeout" }, RequestFailover, ""},
		"the sentinel is in TILT":           {func(f *Facts) { f.Sentinels[1].Tilt = true }, Abort, "TILT"},
		"a failover is under way":           {func(f *Facts) { f.Sentinels[2].Flags = "master,failover_in_progress" }, Abort, "n3 reports master"},
		"one counts the master as down":     {func(f *Facts) { f.Sentinels[2].Flags = "s_down,master" }, Abort, "n3 reports master"},
		"one names another":                 {func(f *Facts) { f.Sentinels[0].Names = at(3).Addr }, Abort, "n1 reports master"},
		"another reports master":            {func(f *Facts) { f.Servers[1].Role = fleet.RoleMaster }, Abort, "n2 also reports the master role"},
		"it could promote a stranger": {func(f *Facts) {
			f.Sentinels[1].Entries = append(f.Sentinels[1].Entries, fleet.SeenInstance{Addr: at(9).Addr, Promotable: true})
		}, Abort, "not a server of the group"},
		"it knows a stranger that is lost": {func(f *Facts) {
			f.Sentinels[1].Entries = append(f.Sentinels[1].Entries, fleet.SeenInstance{Addr: at(9).Addr})
		}, RequestFailover, ""},
	} {
		f := inSync()
		tt.edit(&f)
		got := Next(params(), f)
		if got.Do != tt.want || !strings.Contains(got.Why, tt.message) || got.Why == "" {
			t.Errorf("%s: %+v, want %s and %q", name, got, tt.want, tt.message)
		}
		if got.Hold != f.Servers[0].Ending { // unpausing would also end the agent's pause
			t.Errorf("%s: holds its writes: %v", name, got.Hold)
		}
	}
}

// TestAskAnyOfThem checks that the request can go to any sentinel of the group, but no other.
func TestAskAnyOfThem(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]Action{1: RequestFailover, 2: RequestFailover, 3: RequestFailover, 4: Wait} {
		p := params()
		p.Ask = at(n)
		if got := Next(p, inSync()); got.Do != want {
			t.Errorf("n%d: %+v", n, got)
		}
	}
	p := params()
	p.Master = at(4)
	if got := Next(p, inSync()); got.Do != Wait && got.Do != Abort {
		t.Errorf("a master that is no member: %+v", got)
	}
}

// TestNextAfterAsking checks that the old master is demoted only if its successor has all
// acknowledged writes, reports the master role, and is named by a majority of sentinels with a
// higher epoch (promise sentinel-owns-master).
func TestNextAfterAsking(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		from    func() Facts
		edit    func(f *Facts)
		want    Action
		message string
	}{
		"promoted and named":               {promoted, func(*Facts) {}, Demote, "n2 is the master"},
		"cancelled too late":               {promoted, func(f *Facts) { f.Stop = true }, Demote, ""},
		"one sentinel names it":            {promoted, func(f *Facts) { f.Sentinels[0].Names = at(1).Addr }, Wait, "1 of 3"},
		"one names it, one is silent":      {promoted, func(f *Facts) { f.Sentinels[0].Error = "x" }, Wait, "1 of 3"},
		"one names it by the old epoch":    {promoted, func(f *Facts) { f.Sentinels[0].Epoch = 7 }, Wait, "1 of 3"},
		"named by few for too long":        {promoted, func(f *Facts) { f.Sentinels[0].Error = "x"; f.SinceAsked = demoteTimeout }, LeaveToSentinel, "1 of 3"},
		"it lacks the last write":          {promoted, func(f *Facts) { f.Servers[1].SecondOffset = offset }, LeaveToSentinel, "without all"},
		"it lacks it, and one names it":    {promoted, func(f *Facts) { f.Servers[1].SecondOffset, f.Sentinels[0].Error = offset, "x" }, LeaveToSentinel, "without all"},
		"it is of another lineage":         {promoted, func(f *Facts) { f.Servers[1].ReplID2 = "other" }, LeaveToSentinel, "without all"},
		"two are master, and one is named": {promoted, func(f *Facts) { f.Servers[2].Role = fleet.RoleMaster }, Demote, "n2 is the master"},
		"two are master": {promoted, func(f *Facts) {
			f.Servers[2].Role, f.Sentinels[0].Error = fleet.RoleMaster, "x"
		}, Wait, "n2 and n3 both"},
		"two are master for too long": {promoted, func(f *Facts) {
			f.Servers[2].Role, f.Sentinels[0].Error, f.SinceAsked = fleet.RoleMaster, "x", demoteTimeout
		}, LeaveToSentinel, "n2 and n3 both"},
		"promoted after another one": {promoted, func(f *Facts) { f.Servers[1].ReplID2, f.Successors = "c", []string{"c"} }, Demote, ""},
		"the same, and it lacks something": {promoted, func(f *Facts) {
			f.Servers[1].ReplID2, f.Servers[1].SecondOffset, f.Successors = "c", offset, []string{"c"}
		}, LeaveToSentinel, "without all"},
		"the old one follows it":           {promoted, func(f *Facts) { f.Servers[0].Role, f.Servers[0].Master = fleet.RoleReplica, at(2).Addr }, Done, ""},
		"the old one follows another":      {promoted, func(f *Facts) { f.Servers[0].Role, f.Servers[0].Master = fleet.RoleReplica, at(3).Addr }, Demote, ""},
		"the old one is silent":            {promoted, func(f *Facts) { f.Servers[0] = Server{Node: "n1", Addr: at(1).Addr, Error: "timeout"} }, Demote, "n2 is the master"},
		"it is silent for long":            {promoted, func(f *Facts) { f.Servers[0].Error, f.SinceAsked = "timeout", demoteTimeout-1 }, Demote, ""},
		"it is silent for too long":        {promoted, func(f *Facts) { f.Servers[0].Error, f.SinceAsked = "timeout", demoteTimeout }, DemotionFailed, "could not be demoted within 20s"},
		"silent since it was demoted":      {promoted, func(f *Facts) { f.Servers[0].Error, f.SinceAsked, f.Demoted = "timeout", demoteTimeout, true }, OldMasterGone, "not responded since (timeout)"},
		"just silent since it was demoted": {promoted, func(f *Facts) { f.Servers[0].Error, f.Demoted = "timeout", true }, Demote, ""},
		"nothing listens there any more":   {promoted, func(f *Facts) { f.Servers[0] = Server{Node: "n1", Addr: at(1).Addr, Error: "refused", Gone: true} }, OldMasterGone, "has exited (refused)"},
		"nothing listens, and few name it": {promoted, func(f *Facts) { f.Servers[0].Gone, f.Sentinels[0].Error = true, "x" }, Wait, "1 of 3"},
		"refused":                          {busy, func(f *Facts) { f.Refused = "NOGOODSLAVE" }, Abort, "NOGOODSLAVE"},
		"the old one ends meanwhile":       {busy, func(f *Facts) { f.Servers[0].Ending = true }, Wait, "is running the failover"},
		"it is at it":                      {busy, func(*Facts) {}, Wait, "is running the failover"},
		"at it for longer than a pause":    {busy, func(f *Facts) { f.SinceAsked = 2 * Pause(downAfter) }, Wait, "is running the failover"},
		"at it for too long":               {busy, func(f *Facts) { f.SinceAsked = HoldAfterAsk }, LeaveToSentinel, "until then can be lost"},
		"it does not show it yet":          {busy, func(f *Facts) { f.Sentinels[1].Flags, f.SinceAsked = "master", requestVisibleAfter-1 }, Wait, "requested a failover"},
		"it gave it up":                    {busy, func(f *Facts) { f.Sentinels[1].Flags, f.SinceAsked = "master", requestVisibleAfter }, Abort, "aborted the failover"},
		"it gave it up late":               {busy, func(f *Facts) { f.Sentinels[1].Flags, f.SinceAsked = "master", abortWindow }, LeaveToSentinel, "may still promote one"},
		"the asked one is silent":          {busy, func(f *Facts) { f.Sentinels[1].Error = "x" }, Wait, "is not responding after the failover request (x)"},
		"silent, and was at it just now": {busy, func(f *Facts) {
			f.Sentinels[1].Error, f.SinceAsked, f.Silent = "x", 2*Pause(downAfter), Pause(downAfter)-1
		}, Wait, "is not responding"},
		"it is silent for a pause":         {busy, func(f *Facts) { f.Sentinels[1].Error, f.Silent = "x", Pause(downAfter) }, LeaveToSentinel, "may still promote one"},
		"silent, and for too long in all":  {busy, func(f *Facts) { f.Sentinels[1].Error, f.SinceAsked = "x", HoldAfterAsk }, LeaveToSentinel, "may still promote one"},
		"the promoted one fell silent":     {busy, func(f *Facts) { f.Promoted, f.SinceAsked = true, demoteTimeout-1 }, Wait, "is not responding as master"},
		"it fell silent for too long":      {busy, func(f *Facts) { f.Promoted, f.SinceAsked = true, demoteTimeout }, LeaveToSentinel, "is not responding as master"},
		"refused, and another is promoted": {promoted, func(f *Facts) { f.Refused = "INPROG" }, Demote, ""},
		"refused, and one was promoted":    {busy, func(f *Facts) { f.Refused, f.Promoted = "INPROG", true }, Wait, ""},
		"the pause ran out meanwhile":      {promoted, func(f *Facts) { f.Left = 0 }, Demote, ""},
	} {
		f := tt.from()
		tt.edit(&f)
		got := Next(params(), f)
		if got.Do != tt.want || !strings.Contains(got.Why, tt.message) || got.Why == "" {
			t.Errorf("%s: %+v, want %s and %q", name, got, tt.want, tt.message)
		}
		if slices.Contains([]Action{Demote, Done, OldMasterGone, DemotionFailed}, got.Do) != (got.Master == at(2)) {
			t.Errorf("%s: %+v has the wrong master", name, got)
		}
		if got.Hold != (got.Do == LeaveToSentinel && !strings.Contains(got.Why, "may still promote one")) {
			t.Errorf("%s: %+v holds the writes, or does not", name, got)
		}
	}
}

// TestNeverALoss checks these invariants on random facts:
//
//   - No failover is requested while a promotable replica lacks an acknowledged write.
//   - The successor has every such write and a majority of the sentinels.
//   - After a promotion, Done and unpausing require that the old master is a replica.
func TestNeverALoss(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	asked, demoted := 0, 0
	for range 20000 {
		f := generated(random)
		got := Next(params(), f)
		switch got.Do {
		case RequestFailover:
			asked++
			for _, s := range f.Servers[1:] {
				if promotable(f.Sentinels[1], s.Addr) && (s.Error != "" || s.Offset < offset || s.ReplID != lineage) {
					t.Fatalf("asked, and %+v could be promoted", s)
				}
			}
			if f.Asked || f.Left <= 0 {
				t.Fatalf("asked upon %+v", f)
			}
		case Demote, Done, OldMasterGone, DemotionFailed:
			demoted++
			if old := f.server(at(1).Addr); got.Do == Done && !old.Follows(got.Master.Addr) {
				t.Fatalf("done, and the old master is %+v", old)
			}
			m := f.server(got.Master.Addr)
			if !f.Asked || m.Role != fleet.RoleMaster || m.SecondOffset <= offset || m.ReplID2 != lineage || countNaming(params(), f, m.Addr) < 2 || m.Addr == at(1).Addr {
				t.Fatalf("%+v upon %+v", got, f)
			}
		case Abort, LeaveToSentinel:
			if f.Asked && !got.Hold && len(promotedOf(params(), f)) > 0 {
				t.Fatalf("%+v lets writes go on that are lost, upon %+v", got, f)
			}
		}
	}
	if asked < 100 || demoted < 100 {
		t.Errorf("only %d were asked and %d demoted: the generator shows nothing", asked, demoted)
	}
}

// generated returns the facts of a successful switchover with random changes.
func generated(random *rand.Rand) Facts {
	f := []func() Facts{inSync, promoted, busy}[random.IntN(3)]()
	f.Since, f.Left = time.Duration(random.Int64N(int64(downAfter))), time.Duration(random.Int64N(int64(Pause(downAfter)*2)))-Pause(downAfter)/2
	if f.Asked {
		f.SinceAsked = time.Duration(random.Int64N(int64(2 * HoldAfterAsk)))
		f.Demoted = random.IntN(4) == 0
	}
	for range random.IntN(4) {
		s, w := &f.Servers[random.IntN(3)], &f.Sentinels[random.IntN(3)]
		switch random.IntN(13) {
		case 0:
			s.Error = "silent"
		case 1:
			s.Role = fleet.RoleMaster
		case 2:
			s.Role, s.Master = fleet.RoleReplica, at(1+random.IntN(3)).Addr
		case 3:
			s.Offset += int64(random.IntN(3)) - 1
		case 4:
			s.SecondOffset += int64(random.IntN(3)) - 1
		case 5:
			s.ReplID, s.ReplID2 = "other", "other"
		case 6:
			s.Priority = 0
		case 7:
			f.Sentinels[random.IntN(3)].Error = "silent"
		case 8:
			w.Names = at(1 + random.IntN(3)).Addr
		case 9:
			w.Epoch = uint64(6 + random.IntN(3))
		case 10:
			w.Entries[random.IntN(2)].Promotable = random.IntN(2) == 0
		case 11:
			s.Error, s.Gone = "refused", true
		case 12:
			f.Refused = "INPROG"
		}
	}
	return f
}

// TestBounds checks that writes stay paused for less than down-after if the runner dies, however
// late it requested the failover. TestRuns simulates this.
func TestBounds(t *testing.T) {
	t.Parallel()
	for _, d := range []time.Duration{ShortestDownAfter, downAfter, 30 * time.Second, time.Hour} {
		if p := Pause(d); p/2+p > d*9/10 || CatchUp(d) >= p/2 || p > maxPause || p < 1800*time.Millisecond {
			t.Errorf("down-after %s: held for %s, asked after %s", d, p, CatchUp(d))
		}
	}
}

// TestHoldOn checks that the pause is renewed halfway, and only after the failover request.
func TestHoldOn(t *testing.T) {
	t.Parallel()
	half := Pause(downAfter) / 2
	for _, tt := range []struct {
		asked bool
		left  time.Duration
		want  bool
	}{{true, half + 1, false}, {true, half, true}, {true, 0, true}, {false, half, false}, {false, 0, false}} {
		if got := ShouldRenewPause(params(), Facts{Asked: tt.asked, Left: tt.left}); got != tt.want {
			t.Errorf("asked %v, %s left: %v", tt.asked, tt.left, got)
		}
	}
}
