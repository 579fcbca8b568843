package groupview

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func (f *fixture) set(key string, record any) {
	f.t.Helper()
	value, err := records.Encode(record)
	errtest.Must(f.t, err)
	f.put(consul.Set(key, value))
}

// asked submits ask and returns the answer and the resulting records. A refusal must not change the
// records.
func (f *fixture) asked(i fleet.Inbox, ask fleet.Submission) (answer fleet.Receipt, state fleet.State) {
	f.t.Helper()
	key, before := f.Keys.Inbox(i)+ulid.Make().String(), f.list(f.Keys.Prefix())
	ask.Format, ask.Term, ask.By = fleet.Format, f.Held.Session(), "ann"
	f.set(key, ask)
	f.work()
	f.work() // the answer must survive another round
	if left := f.list(key); len(left) != 1 || json.Unmarshal(left[0].Value, &answer) != nil {
		f.t.Fatalf("the inbox still has %v", left)
	}
	after := f.list(f.Keys.Prefix())
	if same := cmp.Equal(before, after); same != (answer.Refused != "") {
		f.t.Errorf("the answer is %+v, and the records are as before: %t", answer, same)
	}
	return answer, records.StateOf(assesstest.Fleet, after, f.state.Now)
}

func inboxes() map[string]fleet.Inbox {
	return map[string]fleet.Inbox{"fleet": {}, "operator": {Group: "main1"}, "admin": {Group: "main1", Admin: true}}
}

// TestEachInboxAcceptsItsKinds checks which operation kinds each inbox accepts, and that unrelated
// fields are dropped.
func TestEachInboxAcceptsItsKinds(t *testing.T) {
	t.Parallel()
	how, one := fleet.Rollout{Again: true, Deadline: 1, MaxUnavailable: 1}, []string{"main1"}
	for name, c := range map[string]struct {
		want fleet.Operation
		at   string
	}{
		"failover":            {fleet.Operation{Kind: fleet.OperationFailover, Groups: one, Node: "m1n1"}, "fleet operator admin"},
		"failover of another": {fleet.Operation{Kind: fleet.OperationFailover, Groups: []string{"main2"}, Node: "m2n1"}, "fleet"},
		"of a shard":          {fleet.Operation{Kind: fleet.OperationShardFailover, Groups: one, Node: "m1n1"}, ""},
		"restart":             {fleet.Operation{Kind: fleet.OperationRollout, Groups: one, Rollout: how}, "fleet operator admin"},
		"restart of two":      {fleet.Operation{Kind: fleet.OperationRollout, Groups: []string{"main1", "main2"}, Rollout: how}, "fleet"},
		"restart of none":     {fleet.Operation{Kind: fleet.OperationRollout, Groups: []string{"main3"}, Rollout: how}, ""},
		"restart in no time":  {fleet.Operation{Kind: fleet.OperationRollout, Groups: one}, ""},
		"drain":               {fleet.Operation{Kind: fleet.OperationDrain, Node: "m1n1", Skip: one}, "fleet"},
		"undrain":             {fleet.Operation{Kind: fleet.OperationUndrain, Node: "m1n1"}, "fleet"},
		"drain of no node":    {fleet.Operation{Kind: fleet.OperationDrain, Node: "x"}, ""},
		"rotation":            {fleet.Operation{Kind: fleet.OperationRotate, Groups: one, Rotation: fleet.Rotation{Back: true, Grace: 1}}, "admin"},
		"no settings":         {fleet.Operation{Kind: fleet.OperationSettings, Groups: one}, ""},
		"removal":             {fleet.Operation{Kind: fleet.OperationRemove, Groups: one}, ""},
		"another key":         {fleet.Operation{Kind: fleet.OperationRekey, Groups: one}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withPublisher(t, func(f *fixture) {
				restartable(f)
				for at, i := range inboxes() {
					forged := c.want
					forged.ID, forged.By, forged.Phase, forged.With, forged.Drill, forged.Part, forged.Added = "0", "root", fleet.OperationRunning, "x", "x", "x", one
					forged.Rotation.Recipient, forged.Cluster.Choice.GiveUp, forged.Rollout.Again = "age1x", []int{1}, false
					answer, state := f.asked(i, fleet.Submission{Request: &forged})
					if (answer.Refused == "") != strings.Contains(c.at, at) {
						t.Errorf("%s: %+v", at, answer)
					}
					if answer.Refused != "" {
						continue
					}
					got, want := state.Operations[answer.Request], c.want
					want.Format, want.ID, want.By, want.At, want.Phase, want.Ask = fleet.Format, answer.Request, "ann", f.state.Now, fleet.OperationPending, got.Ask
					if want.Kind == fleet.OperationRollout {
						want.Before, want.Marks = got.Before, got.Marks
					}
					if diff := cmp.Diff(want, got); diff != "" {
						t.Errorf("%s: %s", at, diff)
					}
					if reported := f.list(f.Keys.Event(answer.Audit)); len(reported) != 1 || !strings.Contains(string(reported[0].Value), `"operations":["`+got.ID) {
						t.Errorf("%s: the audit log received %v", at, reported)
					}
				}
			})
		})
	}
}

func restartable(f *fixture) {
	for node := range f.state.Reports {
		f.report(node, func(r *fleet.ReportRecord) { r.Report.HTTP = "10.0.0.1:6480" })
	}
}

// TestTheSettingsOfAGroupsAdmin checks that only permitted settings are written to the spec, in
// both storage formats.
func TestTheSettingsOfAGroupsAdmin(t *testing.T) {
	t.Parallel()
	directive := func(name string, values ...string) func(*fleet.SubmittedSettings) {
		return func(s *fleet.SubmittedSettings) { s.Next.Config = fleet.Directives{name: values} }
	}
	for name, c := range map[string]struct {
		edit    func(*fleet.SubmittedSettings)
		refused string
	}{
		"a directive":       {directive("Maxmemory-Policy", "allkeys-lru"), ""},
		"its durability":    {func(s *fleet.SubmittedSettings) { s.Next.Durability = fleet.Fast; s.Next.MaxLag = 0 }, ""},
		"its memory":        {directive("maxmemory", "1tb"), "config.maxmemory requires the admin role"},
		"code":              {directive("enable-module-command", "yes"), "requires the admin role"},
		"a second line":     {directive("timeout", "1\nloadmodule x"), "one word"},
		"a second value":    {directive("timeout", "1", "2"), "one word"},
		"no value":          {directive("timeout", []string{}...), "empty list"},
		"a node":            {func(s *fleet.SubmittedSettings) { s.Next.Nodes = []string{"m2n1"} }, "nodes requires the admin role"},
		"another group":     {func(s *fleet.SubmittedSettings) { s.Next.Name = "main2" }, "name requires the admin role"},
		"its engine":        {func(s *fleet.SubmittedSettings) { s.Next.EngineVersion = "9.0" }, "engine requires the admin role"},
		"its store":         {func(s *fleet.SubmittedSettings) { s.Next.Backup.To = "/tmp" }, "backup.to requires the admin role"},
		"upon another spec": {func(s *fleet.SubmittedSettings) { s.Was.Port++ }, "plan again"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, byGroup := range []bool{false, true} {
				withPublisher(t, func(f *fixture) {
					stored, _ := records.SpecOf(assesstest.Fleet, nil)
					stored.ByGroup = byGroup
					first, err := stored.Change(*f.state.Spec, "first")
					if _, failed := first.Write(t.Context(), f.Client); err != nil || failed != nil {
						t.Fatal(err, failed)
					}
					want := f.state.Spec.Spec.WithDefaults()
					s := fleet.SubmittedSettings{Was: want.Groups[0], Next: want.Groups[0]}
					c.edit(&s)
					ask := fleet.Submission{Request: &fleet.Operation{Kind: fleet.OperationSettings, Groups: []string{"main1"}}, Settings: &s}
					for _, at := range []string{"fleet", "operator"} {
						if answer, _ := f.asked(inboxes()[at], ask); answer.Refused == "" {
							t.Errorf("%s: %+v", at, answer)
						}
					}
					answer, state := f.asked(inboxes()["admin"], ask)
					if answer.Refused == "" {
						want.Groups[0] = s.Next
					}
					if (answer.Refused == "") != (c.refused == "") || !strings.Contains(answer.Refused, c.refused) || !cmp.Equal(state.Spec.Spec, want) {
						t.Errorf("%+v\n%s", answer, cmp.Diff(want, state.Spec.Spec))
					}
				})
			}
		})
	}
}

// TestAPasswordIsSealedForItsGroup checks that a group admin cannot get another group's encrypted
// password, which viewers can read, decrypted on their own servers.
func TestAPasswordIsSealedForItsGroup(t *testing.T) {
	t.Parallel()
	key, err := secret.GenerateKey()
	password, err2 := secret.NewPassword("chosen-by-the-team")
	plain, err3 := secret.Encrypt(key.Recipient(), password)
	other, err4 := secret.EncryptForGroup(key.Recipient(), "main2", password)
	own, err5 := secret.EncryptForGroup(key.Recipient(), "main1", password)
	errtest.Must(t, errors.Join(err, err2, err3, err4, err5))
	withPublisher(t, func(f *fixture) {
		f.Key = key
		for _, sealed := range []string{plain, other, own} {
			answer, state := f.asked(inboxes()["admin"], fleet.Submission{Request: &fleet.Operation{Kind: fleet.OperationRotate, Groups: []string{"main1"}, Rotation: fleet.Rotation{Sealed: sealed}}})
			got, _ := key.Decrypt(state.Operations[answer.Request].Rotation.Sealed, "")
			if (answer.Refused == "") != (sealed == own) || got.Equal(password) != (sealed == own) {
				t.Errorf("its own: %t; %+v", sealed == own, answer)
			}
		}
	})
}
