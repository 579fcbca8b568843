package cluster

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestCorrectionsWithAnOutdatedGoal checks that a replica is not reset if its master joined the shard
// after the goal was written.
func TestCorrectionsWithAnOutdatedGoal(t *testing.T) {
	t.Parallel()
	for view, want := range map[string]string{
		"a1>x a2>x x:4=" + slotsA: "",
		"a1>x a2 x:4=" + slotsA:   "",
		"a1>x a2:1=1-99 x:4=0":    "a2",
		"a1>x a2 x y:4=" + slotsA: "a2",
	} {
		if care := Corrections(memberGoal("a1"), sees("a1", view+others), true); care.Reset || care.Replicate != want {
			t.Errorf("%s: %+v", view, care)
		}
	}
}

func TestCorrections(t *testing.T) {
	t.Parallel()
	const ownerA = "a1:1=" + slotsA + others
	a1, a2, d1, d2 := memberGoal("a1"), memberGoal("a2"), memberGoal("d1", "d1", "d2"), memberGoal("d2", "d1", "d2")
	retired, leaving := memberGoal("a2"), memberGoal("d2", "d1", "d2")
	retired.Retired, leaving.Shards[3].Leaves = []string{"x", "y"}, true
	for name, c := range map[string]struct {
		goal         *fleet.ClusterGoal
		myself, view string
		keys         bool
		want         string
	}{
		"a master":                          {a1, "a1", asDeployed, true, ""},
		"a replica":                         {a2, "a2", asDeployed, true, ""},
		"a hard reset":                      {a2, "x", "x", false, "restart"},
		"with keys since":                   {a2, "x", "x", true, ""},
		"and made a replica manually":       {a2, "x", "x>a1 " + asDeployed, true, "restart"},
		"and given slots":                   {a2, "x", "x=1", false, ""},
		"of another cluster":                {a2, "x", "x y", false, ""},
		"of another member":                 {a2, "b2", asDeployed, false, ""},
		"a soft reset":                      {a2, "a2", "a2", false, ""},
		"and met again":                     {a2, "a2", "a2 " + ownerA, false, "replicate a1"},
		"with keys":                         {a2, "a2", "a2 " + ownerA, true, "restart"},
		"while it imports":                  {a2, "a2", "a2 [1<b1 " + ownerA, true, ""},
		"a second owner":                    {a2, "a2", "a2=0 a1:1=1-99" + others, true, ""},
		"its master is failing":             {a2, "a2", "a2 a1:1=0-99?" + others, false, ""},
		"and it has keys":                   {a2, "a2", "a2 a1:1=0-99?" + others, true, ""},
		"it follows another shard":          {a2, "a2", "a2>b1 " + ownerA, true, "replicate a1"},
		"it follows one without slots":      {memberGoal("a2", "a3"), "a2", "a2>a3 a3 " + ownerA, true, "replicate a1"},
		"it follows the older owner":        {memberGoal("a2", "a3"), "a2", "a2>a3 a3=0 a1:1=1-99" + others, true, ""},
		"ghosts":                            {a2, "a2", asDeployed + " x? y# z", false, "forget x y"},
		"retired, and running":              {retired, "a2", asDeployed + " x z", false, "forget x"},
		"no ghosts":                         {a2, "a2", "a2>a1 a1:1=0-98? x=99? y?~" + others, false, ""},
		"its own master is no ghost":        {retired, "a2", "a2>x x " + ownerA, false, "replicate a1"},
		"a new shard's master":              {d1, "d1", asDeployed + " d1 d2", false, ""},
		"its second member":                 {d2, "d2", asDeployed + " d1 d2", false, "replicate d1"},
		"that follows":                      {d2, "d2", asDeployed + " d1 d2>d1", false, ""},
		"that has keys":                     {d2, "d2", asDeployed + " d1 d2", true, ""},
		"that does not know the first":      {d2, "d2", asDeployed + " d2", false, ""},
		"that does not know all slots":      {d2, "d2", others + " d1 d2", false, ""},
		"in a shard that leaves":            {leaving, "d2", asDeployed + " d1 d2", false, ""},
		"that leaves and still has slots":   {leaving, "d2", "a1:1=1-99" + others + " d1:4=0 d2", false, "replicate d1"},
		"the second member is the master":   {d1, "d1", asDeployed + " d1>a1 d2", true, "replicate d2"},
		"all follow another shard":          {d1, "d1", asDeployed + " d1>a1 d2>a1", true, "reset"},
		"the second member waits":           {d2, "d2", asDeployed + " d1>a1 d2>a1", true, ""},
		"not while a member is unknown":     {d1, "d1", asDeployed + " d1>a1", true, ""},
		"nor while slots are unknown":       {d1, "d1", others + " d1>b1 d2>b1", true, ""},
		"each follows the other":            {d1, "d1", asDeployed + " d1>d2 d2>d1", false, "reset"},
		"and has what may be the only copy": {d1, "d1", asDeployed + " d1>d2 d2>d1", true, ""},
	} {
		care := Corrections(c.goal, sees(c.myself, c.view), c.keys)
		got := ""
		for word, does := range map[string]bool{"restart": care.Restart, "reset": care.Reset,
			"replicate " + care.Replicate: care.Replicate != "", "forget " + strings.Join(care.Forget, " "): care.Forget != nil} {
			if does {
				got += word
			}
		}
		if got != c.want || got != "" && care.Reason == "" {
			t.Errorf("%s: %+v, want %q", name, care, c.want)
		}
	}
}

func TestStrangers(t *testing.T) {
	t.Parallel()
	v := sees("a1", "a1 a2>a1 b1 x~ y c2>c1")
	v.Nodes[0].Addr, v.Nodes[2].Addr, v.Nodes[3].Addr, v.Nodes[4].Addr = fleet.Addr{}, at("old"), at("b2"), at("c1")
	var got []string
	for _, member := range UnknownMembers(memberGoal("a1"), v) {
		got = append(got, member.ID)
	}
	if strings.Join(got, " ") != "b1 c1" {
		t.Errorf("it is to meet %v", got)
	}
	if got := UnknownMembers(memberGoal("a1"), sees("x", "x")); got != nil {
		t.Errorf("under another id it is to meet %v", got)
	}
}

func TestOnlyReplicas(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		view string
		want bool
	}{
		"each follows the other":      {"a1>a2 a2>a1" + others, true},
		"one is a master":             {"a1 a2>a1" + others, false},
		"another shard has the slots": {"a1>a2 a2>a1 x:4=" + slotsA + others, false},
	} {
		if got := OnlyReplicas(memberGoal("a1"), sees("a1", c.view)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
