package fleet

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"
)

// checkAliases takes a record in three forms: with only the current names, with only the aliases, and with both.
func checkAliases[T any](t *testing.T, current, aliases, filled T, keys ...string) {
	t.Helper()
	want, err := json.Marshal(current)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		if bytes.Count(want, []byte(`"`+key+`":`)) == 0 {
			t.Errorf("%s lacks the key %s", want, key)
		}
	}
	for _, v := range []T{aliases, filled} {
		if got, err := json.Marshal(v); err != nil || !bytes.Equal(got, want) {
			t.Errorf("encoded as %s, %v; want %s", got, err, want)
		}
	}
	var decoded T
	if err := json.Unmarshal(want, &decoded); err != nil || !reflect.DeepEqual(decoded, filled) {
		t.Errorf("decoded as %+v, %v; want %+v", decoded, err, filled)
	}
}

func TestAliasesOfAReport(t *testing.T) {
	engines, drift, users := []EngineReport{{Name: "redis"}}, []Drifted{{Name: "hz"}}, []string{"app"}
	mode, performance := TLSMode{Stage: TLSBoth, Step: 2}, Performance{Errors: 3}
	report := func(current, aliases bool) Report {
		var m Measurements
		var seen SeenInstance
		var r Report
		i := InstanceReport{Users: &UsersReport{}, Redis: &RedisReport{}}
		if current {
			r.OtherEngines, i.ManualChanges, i.TLS.TLSMode, seen.ReportsMaster = engines, drift, mode, true
			i.Users.Validated, i.Users.ManualChanges, i.Redis.Measurements, m.Performance = 4, users, &m, performance
		}
		if aliases {
			r.Beside, i.ByHand, i.TLS.Way, seen.SaysMaster = engines, drift, mode, true
			i.Users.Judged, i.Users.ByHand, i.Redis.Vitals, m.Pace = 4, users, &m, performance
		}
		i.Sentinel = &SentinelReport{Replicas: []SeenInstance{seen}}
		i.Shared = i.Sentinel
		r.Instances = []InstanceReport{i}
		return r
	}
	aliases := report(false, true)
	checkAliases(t, report(true, false), aliases, report(true, true),
		"beside", "by_hand", "stage", "says_master", "judged", "vitals", "errors")
	if !reflect.DeepEqual(aliases, report(false, true)) {
		t.Errorf("encoding changed the report to %+v", aliases)
	}
}

func TestAliasesOfOtherRecords(t *testing.T) {
	users := UserList{Own: OwnUsersUsed}
	checkAliases(t, Group{UserList: users}, Group{Roster: users}, Group{UserList: users, Roster: users}, "roster")
	at := time.Unix(5, 0).UTC()
	checkAliases(t, Operation{Canary: Canary{WorseSince: at}}, Operation{Canary: Canary{Worse: at}},
		Operation{Canary: Canary{WorseSince: at, Worse: at}}, "worse")
	e := Endpoints{Address: "10.0.0.1"}
	checkAliases(t, ProxyReport{Endpoints: e}, ProxyReport{Reach: e}, ProxyReport{Endpoints: e, Reach: e}, "address")
}

func TestSeatsSharesTheMembers(t *testing.T) {
	var goal ClusterGoal
	if err := json.Unmarshal([]byte(`{"shards":[{"seats":[{"node":"n1"}]}]}`), &goal); err != nil {
		t.Fatal(err)
	}
	clone := goal.Clone()
	goal.Shards[0].Seats[0].Node, clone.Shards[0].Seats[0].Node = "n2", "n3"
	if got := goal.Members()[0].Node + " " + clone.Members()[0].Node; got != "n2 n3" {
		t.Errorf("the members of the layout and its clone are on %s, want n2 n3", got)
	}
}

func TestSaidPassesThroughAGroupView(t *testing.T) {
	state := State{Reports: map[string]ReportRecord{"n1": {Said: 7}}}
	view := GroupView{Nodes: map[string]NodeView{"n1": state.nodeExcerpt("n1", "main", Adoption{})}}
	if r := view.State(time.Time{}).Reports["n1"]; r.Said != 7 || r.ChangeIndex != 7 {
		t.Errorf("Said = %d and ChangeIndex = %d, want 7", r.Said, r.ChangeIndex)
	}
}

func TestEncoderDecidesAboutEscaping(t *testing.T) {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(Report{Problem: "a < b"}); err != nil || !strings.Contains(out.String(), "a < b") {
		t.Errorf("encoded as %s, %v", &out, err)
	}
}
