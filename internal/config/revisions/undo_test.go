package revisions

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestUndone(t *testing.T) {
	t.Parallel()
	spec := func(shards int, nodes ...string) fleet.Spec {
		s := fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{{Name: "other", Nodes: []string{"n1"}}}}
		if shards > 0 {
			s.Groups = append(s.Groups, fleet.GroupSpec{Name: "main", Topology: fleet.Cluster, Shards: shards, Nodes: nodes})
		}
		return s
	}
	file := spec(3, "n1", "n2", "n3")
	for name, c := range map[string]struct {
		// later are the revisions after the apply of file.
		later []Revision
		next  fleet.Spec
		want  string
	}{
		"a removed node": {[]Revision{{Command: "node remove", Spec: spec(3, "n1", "n2")}}, file,
			"group main: this spec undoes redfleet node remove (revision 2, by ann at 0001-01-01 00:00:00 UTC): it puts the removed node n3 back"},
		"a replaced node":        {[]Revision{{Command: "node remove", Spec: spec(3, "n1", "n2", "n4")}}, file, "n3 back, and removes the added node n4"},
		"a node that apply took": {[]Revision{{Command: "apply", Spec: spec(3, "n1", "n2")}}, file, "n3 back"},
		"with another node":      {[]Revision{{Command: "node remove", Spec: spec(3, "n1", "n2")}}, spec(3, "n1", "n2", "n3", "n5"), "it puts the removed node n3 back"},
		"only another node":      {[]Revision{{Command: "node remove", Spec: spec(3, "n1", "n2")}}, spec(3, "n1", "n2", "n5"), ""},
		"older than the history": {nil, spec(3, "n1", "n2", "n3", "n9"), "undoes an earlier change: it puts the removed node n9 back"},
		"two scale-outs":         {[]Revision{{Command: "cluster scale", Spec: spec(4, "n1", "n2", "n3")}, {Command: "cluster scale", Spec: spec(5, "n1", "n2", "n3")}}, file, "it sets shards: 5 → 3"},
		"a new value":            {[]Revision{{Command: "cluster scale", Spec: spec(4, "n1", "n2", "n3")}}, spec(6, "n1", "n2", "n3"), ""},
		"applied since":          {[]Revision{{Command: "cluster scale", Spec: spec(4, "n1", "n2", "n3")}, {Command: "apply", Spec: spec(5, "n1", "n2", "n3")}}, file, ""},
		"an unknown writer":      {[]Revision{{Spec: spec(4, "n1", "n2", "n3")}}, file, "undoes revision 2: it sets shards: 4 → 3"},
		"a removed group":        {[]Revision{{Command: "group remove", Spec: spec(0)}}, file, "it creates the removed group again"},
		"no change":              {nil, file, ""},
	} {
		list := append([]Revision{{Command: "apply", Spec: file}}, c.later...)
		for i := range list {
			list[i].Number, list[i].By = i+1, "ann"
		}
		state := fleet.State{Spec: &fleet.SpecRecord{Spec: list[len(list)-1].Spec}, Groups: map[string]fleet.Group{"main": {Members: &fleet.Membership{Retired: []string{"n3", "n9"}}}}}
		if got := Undone(list, state, c.next); !strings.HasSuffix(strings.Join(got, "\n"), c.want) || len(got) != min(1, len(c.want)) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
