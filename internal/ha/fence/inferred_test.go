package fence

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// TestWithServersUpdatesAnAnswer checks what n3 knows about n1, whose server has changed since its agent answered.
func TestWithServersUpdatesAnAnswer(t *testing.T) {
	for name, tc := range map[string]struct {
		wasMaster bool
		server    ServerView
		// master and offset are those of the resulting answer.
		master bool
		offset int64
	}{
		"a replica has advanced": {false, ServerView{Role: fleet.RoleReplica, ReplID: "L1", Offset: 6}, false, 6},
		"a master has advanced":  {true, ServerView{Role: fleet.RoleMaster, ReplID: "L1", Offset: 6}, true, 6},
		"a replica was promoted": {
			false, ServerView{Role: fleet.RoleMaster, ReplID: "L2", ReplID2: "L1", Offset: 6}, true, newest.Unbounded},
		"a master has restarted with a new ID": {true, ServerView{Role: fleet.RoleMaster, ReplID: "L9"}, true, 5},
		"a replica has a new master": {
			false, ServerView{Role: fleet.RoleReplica, ReplID: "L2", ReplID2: "L1", Offset: 6}, false, 5},
		"it is loading as a master": {
			false, ServerView{Role: fleet.RoleMaster, Loading: true, ReplID: "L1", Offset: 6}, false, 5},
	} {
		c := copies(5, 5, 5)
		c.Node, c.Answers[0].Master = "n3", tc.wasMaster
		tc.server.Addr, tc.server.Answered = addr("n1"), true
		c = c.WithServers([]ServerView{tc.server}, nil, nil)
		if a, _ := c.Answer("n1"); a.Master != tc.master || a.Offset != tc.offset || len(c.Answers) != 3 {
			t.Errorf("%s: got %+v, want one answer from n1 with master %t and offset %d",
				name, c.Answers, tc.master, tc.offset)
		}
	}
}

// TestInferredAnswerHasData checks that a server without an agent is taken as empty only once it has loaded its files.
func TestInferredAnswerHasData(t *testing.T) {
	for name, tc := range map[string]struct {
		server ServerView
		want   bool
	}{
		"it has a key":  {ServerView{Keys: 1}, true},
		"it is loading": {ServerView{Loading: true}, true},
		"it is empty":   {ServerView{}, false},
	} {
		tc.server.Addr, tc.server.Answered, tc.server.Role = addr("n2"), true, fleet.RoleReplica
		a, answered := copies(5, -1, -1).WithServers([]ServerView{tc.server}, nil, nil).Answer("n2")
		if !answered || a.Data != tc.want {
			t.Errorf("%s: got %+v, want data %t", name, a, tc.want)
		}
	}
}

// TestStoredAnswer checks that the answer with which the replica on n2 started applies until it receives more.
func TestStoredAnswer(t *testing.T) {
	const none, storedWrite, storedOffset = 0, 6, 7
	stored := func(node string) string {
		a := newest.Answer{Node: node, Position: position(storedOffset), Data: true, Counts: true}
		a.Written = storedWrite
		return a.Stored()
	}
	at := func(replID string, offset int64) func(*ServerView) {
		return func(s *ServerView) { s.ReplID, s.Offset = replID, offset }
	}
	loading := func(s *ServerView) { s.ReplID, s.Offset, s.Loading = "L1", 8, true }
	for name, tc := range map[string]struct {
		edit    func(*ServerView)
		written int64
		running bool
	}{
		"it has loaded its AOF":           {func(*ServerView) {}, storedWrite, true},
		"it has loaded a snapshot":        {at("L1", storedOffset), storedWrite, true},
		"it has received more since":      {at("L1", 8), 8, true},
		"it has synced with a later term": {at("L2", 3), 3, true},
		"it is still loading":             {loading, storedWrite, false},
		"the answer is another node's":    {func(s *ServerView) { s.Stored = stored("n3") }, none, false},
		"no answer is stored":             {func(s *ServerView) { s.Stored = "redis" }, none, false},
	} {
		s := ServerView{Addr: addr("n2"), Answered: true, Role: fleet.RoleReplica, Keys: 1, ReplID: "L9"}
		s.LinkDownFor, s.Stored = -1, stored("n2")
		tc.edit(&s)
		c := copies(5, -1, 5)
		c.Answers[1].Term.Count, c.Answers[1].ReplID = 3, "L2"
		a, _ := c.WithServers([]ServerView{s}, nil, []string{"n2"}).Answer("n2")
		if a.Written != tc.written || a.Running != tc.running {
			t.Errorf("%s: got %+v, want the last write at %d and running %t", name, a, tc.written, tc.running)
		}
	}
}

// TestIncompleteFiles covers a master that crashed before it wrote its AOF after a full sync. The replica on n2 has
// loaded its own files, and its agent gives no position.
func TestIncompleteFiles(t *testing.T) {
	const held, promotes = "newer-data", "newer-data n2"
	eligible := func(c *Case) { c.Servers[0].Priority = 100 }
	for name, tc := range map[string]struct {
		edit func(*Case)
		want string
	}{
		"the replica has priority 0":   {func(*Case) {}, promotes},
		"Sentinel can promote it":      {eligible, held},
		"a cluster has no sentinels":   {func(c *Case) { eligible(c); c.Cluster = &Cluster{} }, promotes},
		"it is still loading":          {func(c *Case) { c.Servers[0].Keys, c.Servers[0].Loading = 0, true }, promotes},
		"it is empty":                  {func(c *Case) { c.Servers[0].Keys = 0 }, ""},
		"it has synced since":          {func(c *Case) { c.Servers[0].LinkDownFor = 0 }, ""},
		"its agent gives a position":   {func(c *Case) { c.Copies = copies(5, 4, -1) }, ""},
		"the master's AOF is complete": {func(c *Case) { c.Self.Behind = false }, ""},
		"a fresh group is forming":     {func(c *Case) { c.Seed = &fleet.Seed{Fresh: true} }, promotes},
		"the election chose its files": {func(c *Case) { c.Seed = &fleet.Seed{} }, ""},
	} {
		c := Case{Self: Self{HasData: true, Behind: true, Lineage: "L1"}, Copies: copies(5, -1, -1)}
		c.Servers = []ServerView{
			{Addr: addr("n2"), Answered: true, Role: fleet.RoleReplica, Keys: 1, ReplID: "L9", LinkDownFor: -1},
		}
		tc.edit(&c)
		if d, held := AwaitNewest(c, false); ruleAndPromotion(d) != tc.want || held != (tc.want != "") {
			t.Errorf("%s: got %+v, want %q", name, d, tc.want)
		}
	}
}
