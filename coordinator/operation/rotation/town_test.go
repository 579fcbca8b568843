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

// town simulates three agents that fetch each secret immediately. An encrypted password is
// "text@key".
type town struct {
	*operationtest.Town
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

func newTown(t *testing.T) *town {
	to := &town{Town: operationtest.New(t, fleet.Sentinel, 3), t: t, has: map[string]fleet.Secret{}, stuck: map[string]bool{}, keys: []string{"k1", "k2"}, edit: func(*fleet.Report) {}}
	to.secrets = map[string]fleet.Secret{"main": {Group: "main", GroupID: to.W.Groups["main"].ID, Version: 1, Recipient: "k1", Sealed: "old@k1"}}
	to.W.Control.Recipient = "k1"
	to.report()
	return to
}

func (to *town) Of(group string) (fleet.Secret, error) {
	if s, there := to.secrets[group]; there {
		return s, nil
	}
	return fleet.Secret{}, errors.New("no secret")
}

func (to *town) Holds(key string) error {
	if !slices.Contains(to.keys, key) {
		return errors.New("no key " + key)
	}
	return nil
}

func (to *town) Generate(s fleet.Secret) (string, error) {
	return fmt.Sprintf("made%d@%s", s.Version, s.Recipient), nil
}

func (to *town) Reseal(s fleet.Secret, key string) (fleet.Secret, error) {
	for _, sealed := range []*string{&s.Sealed, &s.Next, &s.Former} {
		if text, was, there := strings.Cut(*sealed, "@"); there {
			if err := to.Holds(was); err != nil {
				return s, err
			}
			*sealed = text + "@" + key
		}
	}
	s.Recipient = key
	return s, nil
}

func (*town) Signed(s fleet.Secret) bool { return s.Signature == "signed" }

func (to *town) report() {
	to.Report()
	for node, r := range to.W.Reports {
		if to.Dead[node] {
			continue
		}
		if !to.stuck[node] {
			to.has[node] = to.secrets["main"]
		}
		r.Report.Keys, r.Report.Newer = []string{"k1", "k2"}, nil
		for i := range r.Report.Instances {
			r.Report.Instances[i].SecretVersion = to.has[node].Version
		}
		to.edit(&r.Report)
		to.W.Reports[node] = r
	}
}

func (to *town) ask(kind fleet.OperationKind, how fleet.Rotation) string {
	r := operation.New(fmt.Sprintf("r%d", len(to.W.Requests)), "test", to.Now, kind, []string{"main"})
	r.Rotation = how
	to.W.Requests[r.ID] = r
	return r.ID
}

func (to *town) rotate(grace time.Duration) string {
	return to.ask(fleet.OperationRotate, fleet.Rotation{Sealed: "new@k1", Grace: fleet.Duration(grace)})
}

// step advances the clock by 1 s and applies one step.
func (to *town) step() operation.Step {
	to.Now = to.Now.Add(time.Second)
	to.W.Now = to.Now
	s, due := kinds.All().Next(to.W, operation.Options{Secrets: to, Certifier: &to.signer, ID: func() string { return fmt.Sprintf("r%d", len(to.W.Requests)) }})
	if !due {
		s = operation.Step{}
	}
	to.Take(s)
	to.Told = append(to.Told, s.Events...)
	for _, sec := range s.Secrets {
		to.secrets[sec.Group] = sec
	}
	recipient := cmp.Or(s.Recipient, to.W.Control.Recipient)
	to.Plan()
	to.W.Control.Recipient = recipient
	to.report()
	return s
}

// rest runs for 30 s and checks the operation's phase and message. After each step, all live nodes
// must accept each other's passwords.
func (to *town) rest(id string, phase fleet.OperationPhase, says string) fleet.Operation {
	to.t.Helper()
	text := func(sealed string) string { return strings.Split(sealed, "@")[0] }
	for range 30 {
		to.step()
		for a, shows := range to.has {
			for b, takes := range to.has {
				if shown := text(shows.Sealed); !to.Dead[a] && !to.Dead[b] && shown != text(takes.Sealed) && shown != text(takes.Second()) {
					to.t.Fatalf("%s with %+v is locked out of %s with %+v", a, shows, b, takes)
				}
			}
		}
	}
	r := to.W.Requests[id]
	if r.Phase != phase || !strings.HasSuffix(r.Waits+r.Outcome, says) {
		to.t.Fatalf("it is %s: %s%s\nwant %s: %s", r.Phase, r.Waits, r.Outcome, phase, says)
	}
	return r
}

// wants checks group main's secret and its summary in the group record.
func (to *town) wants(version int, shown, next, former string) {
	to.t.Helper()
	s, rec := to.secrets["main"], to.W.Groups["main"]
	if s.Version != version || s.Sealed != shown || s.Next != next || s.Former != former || rec.CredentialsVersion != version || rec.TwoPasswords != (next+former != "") {
		to.t.Fatalf("the secret is %+v, the record has version %d and two: %v", s, rec.CredentialsVersion, rec.TwoPasswords)
	}
}
