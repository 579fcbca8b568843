package adopt

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// manualSetup returns the agents' reports of a manually configured three-node group.
func manualSetup() fleet.State { return adopttest.Group("1", "2", "3") }

// with returns manualSetup with edit applied to the report of node.
func with(node string, edit func(rec *fleet.ReportRecord, server, sentinel *fleet.Unmanaged)) fleet.State {
	state := manualSetup()
	rec := state.Reports[node]
	edit(&rec, &rec.Report.Foreign[0], &rec.Report.Foreign[1])
	state.Reports[node] = rec
	return state
}

var ask = Ask{Fleet: "shop", Group: "sessions"}

// TestFind checks that a healthy group yields a spec with all of its settings.
func TestFind(t *testing.T) {
	f := Find(manualSetup(), ask)
	if len(f.Refused) > 0 || len(f.Instances) != 6 || len(f.Adoption.Instances) != 6 || f.MasterName != "mymaster" {
		t.Fatalf("found %+v", f)
	}
	want := fleet.GroupSpec{Name: "sessions", Topology: fleet.Sentinel, Engine: "redis", Nodes: []string{"n1", "n2", "n3"}, Port: 6379,
		Sentinel: fleet.SentinelSpec{Nodes: []string{"n1", "n2", "n3"}, Port: 26379, MasterName: "mymaster", Quorum: 2,
			DownAfter: fleet.Duration(5 * time.Second), FailoverTimeout: fleet.Duration(time.Minute), ParallelSyncs: 1,
			Announce: fleet.AnnounceAddress, Open: true},
		Config: fleet.Directives{"appendonly": {"no"}, "maxmemory": {"1gb"}}}
	if d := cmp.Diff(want, f.Spec); d != "" {
		t.Errorf("spec (-want +got):\n%s", d)
	}
	if was := f.Adoption.Instance("n2", fleet.KindSentinel); was == nil || was.MyID != strings.Repeat("2", 40) || was.From.Unit != "redis-sentinel.service" {
		t.Errorf("the sentinel of n2 is marked as %+v", was)
	}
}

// TestRefused checks that anything other than one healthy group with a single password is refused
// with a reason.
func TestRefused(t *testing.T) {
	type edit = func(rec *fleet.ReportRecord, server, sentinel *fleet.Unmanaged)
	for name, tc := range map[string]struct {
		node string
		edit edit
		ask  Ask
		want string
	}{
		"another password":      {node: "n2", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Password, r.Redis.MasterAuth = "other", "other" }, want: "differs from the other servers"},
		"not the operator's":    {ask: Ask{Passwords: []string{"other"}}, want: "does not match the given password"},
		"no password":           {node: "n2", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Password = "" }, want: "has no password"},
		"no masterauth":         {node: "n1", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Redis.MasterAuth = "" }, want: "masterauth of redis-server.service on n1"},
		"another auth-pass":     {node: "n3", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) { s.Sentinel.Masters[0].AuthPass = "old" }, want: "has an auth-pass for"},
		"sentinel with another": {node: "n1", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) { s.Password = "third" }, want: "some sentinels require a password"},
		"which master": {node: "n2", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) {
			s.Sentinel.Masters = append(s.Sentinel.Masters, fleet.UnmanagedMaster{Name: "other"})
		}, want: "--master-name"},
		"no such master":          {ask: Ask{MasterName: "nobody"}, want: "monitored masters: mymaster"},
		"a machine without agent": {node: "n3", edit: func(rec *fleet.ReportRecord, _, _ *fleet.Unmanaged) { rec.Report.Foreign = nil }, want: "that no agent reports"},
		"a password that its agent cannot use": {node: "n1", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) {
			*r = fleet.Unmanaged{Unit: r.Unit, Kind: r.Kind, Refused: []string{"its requirepass cannot be used"}}
		}, want: "redis-server.service on n1: its requirepass cannot be used"},
		"a sentinel that its agent cannot ask": {node: "n2", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) {
			*s = fleet.Unmanaged{Unit: s.Unit, Kind: s.Kind, Refused: []string{"its requirepass cannot be used"}}
		}, want: "redis-sentinel.service on n2: its requirepass cannot be used"},
		"an agent that is gone":  {node: "n3", edit: func(rec *fleet.ReportRecord, _, _ *fleet.Unmanaged) { rec.Alive = false }, want: "the agent on n3 is offline"},
		"a directive of its own": {node: "n3", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Refused = []string{"aclfile is set"} }, want: "redis-server.service on n3: aclfile is set"},
		"two masters":            {node: "n2", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Redis.Role = fleet.RoleMaster }, want: "is a second master alongside"},
		"the wrong master":       {node: "n2", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Redis.Master = adopttest.Addr("3", 6379) }, want: "replicates from 192.0.2.3:6379"},
		"a link that is down":    {node: "n2", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Redis.LinkUp = false }, want: "link of redis-server.service on n2"},
		"another history":        {node: "n2", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Redis.ReplID = "b" }, want: "different replication histories"},
		"sentinels that differ":  {node: "n2", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) { s.Sentinel.Masters[0].Quorum = 1 }, want: "settings differ"},
		"sentinels that disagree": {node: "n2", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) {
			s.Sentinel.Masters[0].Addr = adopttest.Addr("2", 6379)
		}, want: "wait until they agree"},
		"a master that is down": {node: "n2", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) { s.Sentinel.Masters[0].Flags = "s_down,master" }, want: "only a healthy group can be adopted"},
		"a peer that is unknown": {node: "n2", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) {
			s.Sentinel.Masters[0].Peers = []fleet.Addr{adopttest.Addr("1", 26379)}
		}, want: "does not know the sentinel at"},
		"a ghost": {node: "n2", edit: func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) {
			s.Sentinel.Masters[0].Peers = append(s.Sentinel.Masters[0].Peers, adopttest.Addr("9", 26379))
		}, want: "lists a peer at 192.0.2.9:26379"},
		"persistence that differs": {node: "n2", edit: func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) {
			r.Redis.Config = fleet.Directives{"appendonly": {"yes"}}
		}, want: "appendonly differs"},
		"two names on a node": {node: "n1", edit: func(_ *fleet.ReportRecord, r, s *fleet.Unmanaged) {
			r.Refused, s.Refused, s.Addr.Host = []string{fleet.NeedsHostnameAdoption}, []string{fleet.NeedsHostnameAdoption}, "other.example"
		}, want: "on the same node"},
		"a name that cannot be one": {ask: Ask{Group: "Shop!"}, want: "is not a valid group name"},
	} {
		t.Run(name, func(t *testing.T) {
			state := manualSetup()
			if tc.edit != nil {
				state = with(tc.node, tc.edit)
			}
			a := ask
			if tc.ask.Group != "" {
				a.Group = tc.ask.Group
			}
			a.MasterName, a.Passwords = tc.ask.MasterName, tc.ask.Passwords
			f := Find(state, a)
			if !slices.ContainsFunc(f.Refused, func(r string) bool { return strings.Contains(r, tc.want) }) {
				t.Errorf("want a refusal with %q, got %q", tc.want, f.Refused)
			}
		})
	}
	state := manualSetup()
	state.Groups = map[string]fleet.Group{"sessions": {}}
	if f := Find(state, ask); len(f.Refused) == 0 || !strings.Contains(f.Refused[0], "already") {
		t.Errorf("a name that is taken: %q", f.Refused)
	}
}

func TestWarned(t *testing.T) {
	f := Find(with("n2", func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) {
		r.Version, r.Redis.Config = "7.2.0", fleet.Directives{"appendonly": {"no"}, "maxmemory": {"2gb"}}
	}), ask)
	for _, want := range []string{"different versions", "maxmemory differs", "have no password"} {
		if !slices.ContainsFunc(f.Warnings, func(r string) bool { return strings.Contains(r, want) }) {
			t.Errorf("want a warning with %q, got %q", want, f.Warnings)
		}
	}
	if len(f.Refused) > 0 || f.Spec.Config["maxmemory"] != nil {
		t.Errorf("refused %q, config %v", f.Refused, f.Spec.Config)
	}
}

func TestWarnedOfNumbers(t *testing.T) {
	for name, tc := range map[string]struct {
		state fleet.State
		want  string
	}{
		"one server":     {adopttest.Group("1"), "the group has no replica"},
		"two sentinels":  {adopttest.Group("1", "2"), "2 sentinels: losing one"},
		"four sentinels": {adopttest.Group("1", "2", "3", "4"), "4 sentinels tolerate no more failures than 3"},
		"three":          {adopttest.Group("1", "2", "3"), ""},
	} {
		f := Find(tc.state, ask)
		numbers := slices.DeleteFunc(slices.Clone(f.Warnings), func(r string) bool {
			return !strings.Contains(r, "sentinels: ") && !strings.Contains(r, "tolerate") && !strings.Contains(r, "no replica") && !strings.Contains(r, "versions")
		})
		if tc.want == "" && len(numbers) > 0 || !strings.Contains(strings.Join(numbers, "\n"), tc.want) || len(f.Refused) > 0 {
			t.Errorf("%s: warned of %q, refused %q", name, numbers, f.Refused)
		}
		if name == "two sentinels" && slices.ContainsFunc(f.Warnings, func(r string) bool { return strings.Contains(r, "no replica") }) {
			t.Errorf("%s: a group with a replica is reported to have none", name)
		}
	}
}

func TestTheFirstReasonIsReported(t *testing.T) {
	for name, tc := range map[string]struct {
		edit     func(server *fleet.Unmanaged)
		password string
		want     string
	}{
		"it follows another, without a link": {func(r *fleet.Unmanaged) { r.Redis.Master, r.Redis.LinkUp = adopttest.Addr("3", 6379), false }, "",
			"redis-server.service on n2 replicates from 192.0.2.3:6379 instead of the master 192.0.2.1:6379: " +
				"send it REPLICAOF 192.0.2.1 6379 and CONFIG REWRITE"},
		"no password, and one was given": {func(r *fleet.Unmanaged) { r.Password = "" }, "digest",
			"redis-server.service on n2 has no password, unlike other servers of the group; " + introducePassword},
		"another password, and masterauth": {func(r *fleet.Unmanaged) { r.Password = "other" }, "",
			"the password of redis-server.service on n2 differs from the other servers; make it the same (CONFIG SET requirepass and masterauth, CONFIG REWRITE)"},
	} {
		a := ask
		a.Passwords = strings.Fields(tc.password)
		f := Find(with("n2", func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { tc.edit(r) }), a)
		if d := cmp.Diff([]string{tc.want}, f.Refused); d != "" {
			t.Errorf("%s: refused (-want +got):\n%s", name, d)
		}
	}
}

// TestWhatNobodyCouldRead checks that an unreadable instance is reported with the agent's reason,
// not as missing. The agent usually does not know its address.
func TestWhatNobodyCouldRead(t *testing.T) {
	const server, sentinel = 0, 1
	unread := func(state fleet.State, node string, what int, at fleet.Addr, why ...string) {
		u := &state.Reports[node].Report.Foreign[what]
		*u = fleet.Unmanaged{Unit: u.Unit, Kind: u.Kind, Addr: at, Refused: why}
	}
	gone := func(state fleet.State, node string, what int) {
		rec := state.Reports[node]
		rec.Report.Foreign = slices.Delete(rec.Report.Foreign, what, what+1)
		state.Reports[node] = rec
	}
	const none = "the sentinels list a server at 192.0.2.%s:6379 that no agent reports"
	for name, tc := range map[string]struct {
		edit func(state fleet.State)
		want []string // prefix of each refusal
	}{
		"a server":                        {func(state fleet.State) { unread(state, "n2", server, fleet.Addr{}, "no") }, []string{"redis-server.service on n2: no"}},
		"a server whose address is known": {func(state fleet.State) { unread(state, "n2", server, adopttest.Addr("2", 6379), "no") }, []string{"redis-server.service on n2: no"}},
		"a server of another port":        {func(state fleet.State) { unread(state, "n2", server, adopttest.Addr("2", 7000), "no") }, []string{fmt.Sprintf(none, "2")}},
		"a server, without a reason":      {func(state fleet.State) { unread(state, "n2", server, fleet.Addr{}) }, []string{fmt.Sprintf(none, "2")}},
		"a server, and another machine has none": {func(state fleet.State) { unread(state, "n2", server, fleet.Addr{}, "no"); gone(state, "n3", server) },
			[]string{"redis-server.service on n2: no", fmt.Sprintf(none, "3")}},
		"all servers": {func(state fleet.State) {
			for node := range state.Reports {
				unread(state, node, server, fleet.Addr{}, "no")
			}
		}, []string{"redis-server.service on n1: no", "redis-server.service on n2: no", "redis-server.service on n3: no"}},
		"all sentinels": {func(state fleet.State) {
			for node := range state.Reports {
				unread(state, node, sentinel, fleet.Addr{}, "no")
			}
		}, []string{"redis-sentinel.service on n1: no", "redis-sentinel.service on n2: no", "redis-sentinel.service on n3: no"}},
		"a sentinel whose address is known, and there is no other": {func(state fleet.State) {
			unread(state, "n1", sentinel, adopttest.Addr("1", 26379), "no")
			gone(state, "n2", sentinel)
			gone(state, "n3", sentinel)
		}, []string{"redis-sentinel.service on n1: no"}},
		"there is no sentinel": {func(state fleet.State) {
			for node := range state.Reports {
				gone(state, node, sentinel)
			}
		}, []string{"no agent reports a responding sentinel"}},
	} {
		t.Run(name, func(t *testing.T) {
			state := manualSetup()
			tc.edit(state)
			got := Find(state, ask).Refused
			if !slices.EqualFunc(tc.want, got, func(want, got string) bool { return strings.HasPrefix(got, want) }) {
				t.Errorf("refused for %q, want %q", got, tc.want)
			}
		})
	}
}

// TestPasswordsOfSentinels checks that sentinels may have no password, the servers', or a separate one.
func TestPasswordsOfSentinels(t *testing.T) {
	for _, password := range []string{"", "digest", "third"} {
		state := manualSetup()
		for _, rec := range state.Reports {
			rec.Report.Foreign[1].Password = password
		}
		if f := Find(state, ask); len(f.Refused) > 0 {
			t.Errorf("%q: refused %q", password, f.Refused)
		}
	}
}

// TestOrder checks that instances are sorted by kind, node and unit, so that the output is stable.
func TestOrder(t *testing.T) {
	state := with("n1", func(rec *fleet.ReportRecord, r, s *fleet.Unmanaged) {
		r.Unit = "a-server.service"
		second := *s
		second.Unit, second.Addr = "another-sentinel.service", adopttest.Addr("1", 26380)
		rec.Report.Foreign = append(rec.Report.Foreign, second)
	})
	var got []string
	f := Find(state, ask)
	for _, i := range f.Instances {
		got = append(got, i.Node+" "+i.Unit)
	}
	want := []string{"n1 a-server.service", "n2 redis-server.service", "n3 redis-server.service",
		"n1 another-sentinel.service", "n1 redis-sentinel.service", "n2 redis-sentinel.service", "n3 redis-sentinel.service"}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("the instances (-want +got):\n%s", d)
	}
}

// TestAlongsideOtherGroups checks that the group is validated as part of the existing spec.
func TestAlongsideOtherGroups(t *testing.T) {
	for port, refused := range map[int]bool{6379: true, 7000: false} {
		state := manualSetup()
		state.Spec = &fleet.SpecRecord{Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"},
			Groups: []fleet.GroupSpec{{Name: "main", Topology: fleet.Replication, Nodes: []string{"n1"}, Port: port}}}}
		if f := Find(state, ask); (len(f.Refused) > 0) != refused {
			t.Errorf("with a server on port %d: refused %q", port, f.Refused)
		}
	}
}

// TestStill checks that the coordinator adopts only what the operator was shown. A failover in
// between is allowed.
func TestStill(t *testing.T) {
	f := Find(manualSetup(), ask)
	spec := f.Spec
	if i, ok := Still(manualSetup(), spec, f.Adoption); !ok || i.Node != "n1" {
		t.Errorf("the same group: %+v, %v", i, ok)
	}
	state := manualSetup()
	for n, rec := range state.Reports {
		r, s := rec.Report.Foreign[0].Redis, rec.Report.Foreign[1].Sentinel
		s.Masters[0].Addr, s.Masters[0].Replicas = adopttest.Addr("2", 6379), []fleet.Addr{adopttest.Addr("1", 6379), adopttest.Addr("3", 6379)}
		r.Role, r.Master, r.LinkUp = fleet.RoleReplica, adopttest.Addr("2", 6379), true
		if n == "n2" {
			r.Role, r.Master = fleet.RoleMaster, fleet.Addr{}
		}
	}
	if i, ok := Still(state, spec, f.Adoption); !ok || i.Node != "n2" {
		t.Errorf("after a failover: %+v, %v", i, ok)
	}
	for name, edit := range map[string]func(rec *fleet.ReportRecord, server, sentinel *fleet.Unmanaged){
		"another unit": func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Unit = "redis-server@b.service" },
		"another id":   func(_ *fleet.ReportRecord, _, s *fleet.Unmanaged) { s.Sentinel.MyID = strings.Repeat("f", 40) },
		"refused now":  func(_ *fleet.ReportRecord, r, _ *fleet.Unmanaged) { r.Refused = []string{"x"} },
		"gone":         func(rec *fleet.ReportRecord, _, _ *fleet.Unmanaged) { rec.Alive = false },
	} {
		if _, ok := Still(with("n3", edit), spec, f.Adoption); ok {
			t.Errorf("%s: it counts as the same", name)
		}
	}
}

// TestRecord checks that Record extends a copy of the existing spec.
func TestRecord(t *testing.T) {
	f := Find(manualSetup(), ask)
	old := &fleet.SpecRecord{Format: 1, Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{{Name: "main"}}},
		Passwords: map[string]string{"main": "x"}}
	rec := Record(old, "shop", f, "sealed")
	if len(rec.Spec.Groups) != 2 || rec.Passwords["sessions"] != "sealed" || rec.Passwords["main"] != "x" || len(rec.Adopt["sessions"].Instances) != 6 {
		t.Errorf("record %+v", rec)
	}
	if len(old.Spec.Groups) != 1 || len(old.Passwords) != 1 || old.Adopt != nil {
		t.Errorf("the old one was changed: %+v", old)
	}
	if first := Record(nil, "shop", f, "sealed"); first.Spec.Fleet.Name != "shop" || len(first.Spec.Groups) != 1 {
		t.Errorf("without a spec: %+v", first)
	}
}

// TestAMachineWithItsOwnKey checks that only a missing password is detected on a node with its own
// key, because its digests always differ.
func TestAMachineWithItsOwnKey(t *testing.T) {
	a := ask
	a.Passwords = []string{"digest"}
	for password, want := range map[string]string{"": "on n2 has no password", "other": "n2 uses a node key"} {
		f := Find(with("n2", func(rec *fleet.ReportRecord, r, _ *fleet.Unmanaged) { rec.Report.OwnKey, r.Password = true, password }), a)
		if len(f.Refused) != 1 || !strings.Contains(f.Refused[0], want) {
			t.Errorf("want a refusal with %q, got %q", want, f.Refused)
		}
	}
}
