package revisions

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

func revisionOf(number int, groups ...fleet.GroupSpec) Revision {
	return Revision{Number: number, Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: "f"}, Groups: groups}}
}

func TestChangesHaveValuesButNoSecrets(t *testing.T) {
	before := fleet.GroupSpec{Name: "g", Modules: []string{"search"},
		Config: fleet.Directives{"maxmemory": {"1gb"}, "search.key": {"old secret"}}}
	after := fleet.GroupSpec{Name: "g", Modules: []string{"search KEY secret"},
		Config: fleet.Directives{"maxmemory": {"2gb"}, "search.key": {"new secret"},
			"unheard-of": {"secret"}, "notify-keyspace-events": {"KEA"}}}
	list := []Revision{revisionOf(1, before), revisionOf(2, after)}
	AddChanges(list)
	want := []Change{{"g", "", "", "added"}, {"g", "config.maxmemory", "1gb", "2gb"},
		{"g", "config.notify-keyspace-events", "not set", "KEA"},
		{"g", "config.search.key", "(hidden)", "(hidden)"}, {"g", "config.unheard-of", "not set", "(hidden)"},
		{"g", "modules", `["search"]`, "(hidden)"}}
	if diff := cmp.Diff(want, append(list[0].Changes, list[1].Changes...)); diff != "" {
		t.Error(diff)
	}
}

func TestChangesNeedThePreviousRevision(t *testing.T) {
	var many []fleet.GroupSpec
	for i := range maxChanges + 3 {
		many = append(many, fleet.GroupSpec{Name: fmt.Sprint("g", i)})
	}
	unreadable := Revision{Number: 9}
	list := []Revision{revisionOf(7, many[0]), revisionOf(8, many...), unreadable, revisionOf(10, many[0])}
	AddChanges(list)
	var got []string
	for _, r := range list {
		got = append(got, fmt.Sprint(len(r.Changes), "+", r.More))
	}
	if diff := cmp.Diff([]string{"0+0", "20+2", "0+0", "0+0"}, got); diff != "" {
		t.Error(diff)
	}
}
