package fence

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestFollows(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(*ServerView)
		want bool
	}{
		"a replica of that master": {func(*ServerView) {}, true},
		"a replica of another":     {func(s *ServerView) { s.Master = addr("n3") }, false},
		"it was promoted":          {func(s *ServerView) { s.Role = fleet.RoleMaster }, false},
		"the query failed":         {func(s *ServerView) { s.Answered, s.Error = false, "timeout" }, false},
	} {
		s := ServerView{Answered: true, Role: fleet.RoleReplica, Master: addr("n1")}
		tc.edit(&s)
		if got := s.Follows(addr("n1")); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

// TestSynchronous checks that a server starts detached, unless its files come from another group.
func TestSynchronous(t *testing.T) {
	nowhere := addr("nowhere")
	c := Case{
		Self:    Self{Ran: true, HasData: true, Lineage: "L1", Lineages: []string{"L1"}},
		Servers: []ServerView{{Addr: addr("n2"), Answered: true, Role: fleet.RoleMaster, Keys: 1, ReplID: "L1"}},
	}
	if d := Synchronous(c, nowhere); !d.Start || d.Follow != nowhere {
		t.Errorf("with its own files: got %+v, want a detached start", d)
	}
	c.Self.Lineage = "foreign"
	if d := Synchronous(c, nowhere); d.Start || d.Rule != "foreign-data" {
		t.Errorf("with another group's files: got %+v, want a hold", d)
	}
}

func TestAClusterReplicaMayStopBeforeItsFirstSync(t *testing.T) {
	for offset, foreign := range map[int64]bool{0: false, 14: true} {
		c := Case{Cluster: &Cluster{}, Servers: []ServerView{{Answered: true, Keys: 1, ReplID: "new", ReplID2: "old"}},
			Self: Self{Ran: true, HasData: true, Lineage: "unseen", Offset: offset, ReplID: "old", Lineages: []string{"old"}}}
		if d, held := holdIfUnrelated(c); held != foreign {
			t.Errorf("an unknown replication ID at offset %d: got %+v", offset, d)
		}
	}
}
