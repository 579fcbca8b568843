package rotation_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// fixture simulates three agents that fetch each secret immediately. An encrypted password is
// "text@key".
type fixture struct {
	*operationtest.Fleet
	t       *testing.T
	secrets map[string]fleet.Secret
	// has holds each node's secret of group main. Nodes in stuck fetch no secrets.
	has   map[string]fleet.Secret
	stuck map[string]bool
	// keys lists the coordinator's keys.
	keys   []string
	edit   func(*fleet.Report)
	signer signer
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Fleet: operationtest.New(t, fleet.Sentinel, 3), t: t, has: map[string]fleet.Secret{}, stuck: map[string]bool{}, keys: []string{"k1", "k2"}, edit: func(*fleet.Report) {}}
	f.secrets = map[string]fleet.Secret{"main": {Group: "main", GroupID: f.W.Groups["main"].ID, Version: 1, Recipient: "k1", Sealed: "old@k1"}}
	f.W.Control.Recipient = "k1"
	f.report()
	return f
}

func (f *fixture) Of(group string) (fleet.Secret, error) {
	if s, there := f.secrets[group]; there {
		return s, nil
	}
	return fleet.Secret{}, errors.New("no secret")
}

func (f *fixture) Holds(key string) error {
	if !slices.Contains(f.keys, key) {
		return errors.New("no key " + key)
	}
	return nil
}

func (f *fixture) Generate(s fleet.Secret) (string, error) {
	return fmt.Sprintf("made%d@%s", s.Version, s.Recipient), nil
}

func (f *fixture) Reseal(s fleet.Secret, key string) (fleet.Secret, error) {
	for _, sealed := range []*string{&s.Sealed, &s.Next, &s.Former} {
		if text, was, there := strings.Cut(*sealed, "@"); there {
			if err := f.Holds(was); err != nil {
				return s, err
			}
			*sealed = text + "@" + key
		}
	}
	s.Recipient = key
	return s, nil
}

func (*fixture) Signed(s fleet.Secret) bool { return s.Signature == "signed" }

func (f *fixture) report() {
	f.Report()
	for node, r := range f.W.Reports {
		if f.Dead[node] {
			continue
		}
		if !f.stuck[node] {
			f.has[node] = f.secrets["main"]
		}
		r.Report.Keys, r.Report.Newer = []string{"k1", "k2"}, nil
		for i := range r.Report.Instances {
			r.Report.Instances[i].SecretVersion = f.has[node].Version
		}
		f.edit(&r.Report)
		f.W.Reports[node] = r
	}
}

func (f *fixture) ask(kind fleet.OperationKind, how fleet.Rotation) string {
	op := operation.New(fmt.Sprintf("r%d", len(f.W.Operations)), "test", f.Now, kind, []string{"main"})
	op.Rotation = how
	f.W.Operations[op.ID] = op
	return op.ID
}

func (f *fixture) rotate(grace time.Duration) string {
	return f.ask(fleet.OperationRotate, fleet.Rotation{Sealed: "new@k1", Grace: fleet.Duration(grace)})
}

// step advances the clock by 1 s and applies one step.
func (f *fixture) step() operation.Step {
	f.Now = f.Now.Add(time.Second)
	f.W.Now = f.Now
	s, due := kinds.All().Next(f.W, operation.Options{Secrets: f, Certifier: &f.signer, ID: func() string { return fmt.Sprintf("r%d", len(f.W.Operations)) }})
	if !due {
		s = operation.Step{}
	}
	f.Take(s)
	f.Events = append(f.Events, s.Events...)
	for _, sec := range s.Secrets {
		f.secrets[sec.Group] = sec
	}
	recipient := cmp.Or(s.Recipient, f.W.Control.Recipient)
	f.Plan()
	f.W.Control.Recipient = recipient
	f.report()
	return s
}

// rest runs for 30 s and checks the operation's phase and message. After each step, all live nodes
// must accept each other's passwords.
func (f *fixture) rest(id string, phase fleet.OperationPhase, message string) fleet.Operation {
	f.t.Helper()
	text := func(sealed string) string { return strings.Split(sealed, "@")[0] }
	for range 30 {
		f.step()
		for a, shows := range f.has {
			for b, takes := range f.has {
				if shown := text(shows.Sealed); !f.Dead[a] && !f.Dead[b] && shown != text(takes.Sealed) && shown != text(takes.Second()) {
					f.t.Fatalf("%s with %+v is locked out of %s with %+v", a, shows, b, takes)
				}
			}
		}
	}
	op := f.W.Operations[id]
	if op.Phase != phase || !strings.HasSuffix(op.Waits+op.Outcome, message) {
		f.t.Fatalf("it is %s: %s%s\nwant %s: %s", op.Phase, op.Waits, op.Outcome, phase, message)
	}
	return op
}

// wants checks group main's secret and its summary in the group record.
func (f *fixture) wants(version int, shown, next, former string) {
	f.t.Helper()
	s, rec := f.secrets["main"], f.W.Groups["main"]
	if s.Version != version || s.Sealed != shown || s.Next != next || s.Former != former || rec.CredentialsVersion != version || rec.TwoPasswords != (next+former != "") {
		f.t.Fatalf("the secret is %+v, the record has version %d and two: %v", s, rec.CredentialsVersion, rec.TwoPasswords)
	}
}
