package rotation_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// signer is a fake CA, identified by name. Issuers are numbers.
type signer struct {
	ca      string
	issuers int
}

func (s *signer) Authority() (string, error) {
	if s.ca == "" {
		return "", errors.New("no CA")
	}
	return s.ca, nil
}

func (s *signer) Take(given fleet.Authority) (fleet.Authority, error) {
	if given.Key != "opens" {
		return given, errors.New("another key")
	}
	return given, nil
}

func (s *signer) Later(kept fleet.Authority) bool { return kept.Generation > 0 && kept.Chain != s.ca }

func (s *signer) Sign(sec fleet.Secret, another bool) (fleet.Secret, error) {
	if _, err := s.Authority(); err != nil {
		return sec, err
	}
	switch sec.TLS = sec.TLS.Clone(); {
	case sec.TLS == nil:
		s.issuers++
		sec.TLS = &fleet.Certificates{Issuer: fleet.Issuer{Own: fmt.Sprint(s.issuers)}}
	case another:
		s.issuers++
		sec.TLS.Next.Own = fmt.Sprint(s.issuers)
	}
	sec.TLS.Authority.Chain = s.ca
	return sec, nil
}

func (*signer) Summary(sec fleet.Secret) (*fleet.Certified, error) {
	c := sec.TLS
	if slices.ContainsFunc(c.Clients, func(c fleet.ClientCertificate) bool { return c.PEM == "damaged" }) {
		return nil, errors.New("damaged")
	}
	return &fleet.Certified{CertificatesSpec: c.CertificatesSpec, Authority: c.Authority.Chain, Changed: c.Changed,
		TwoIssuers: len(c.Issuers()) > 1, Issued: c.Clients}, nil
}

const asSpec = "certificate update for group main"

// certified returns a fixture whose group has its first issuer.
func certified(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t)
	f.W.Spec.Spec.Groups[0].TLS = fleet.TLSBoth
	if s := f.step(); len(s.Groups) > 0 {
		t.Fatalf("without a CA: %+v", s)
	}
	f.signer.ca = "own"
	f.rest("r0", fleet.OperationDone, asSpec)
	f.holds("1 by own, 2/2")
	return f
}

// holds compares group main's certificates with want, formatted as "issuer[+next][-former] by CA,
// Changed/Withdrawn".
func (f *fixture) holds(want string) {
	f.t.Helper()
	sec, rec := f.secrets["main"], f.W.Groups["main"]
	c := sec.TLS
	got := fmt.Sprintf("%s%s%s by %s, %d/%d", c.Issuer.Own, strings.TrimSuffix("+"+c.Next.Own, "+"), strings.TrimSuffix("-"+c.Former.Own, "-"), c.Authority.Chain, c.Changed, c.Withdrawn)
	if got != want || sec.Changed != 0 || rec.CredentialsVersion != sec.Version || rec.Certified.Changed != c.Changed {
		f.t.Fatalf("it has %s, want %s; the record: %+v", got, want, rec.Certified)
	}
}

func (f *fixture) certify(how fleet.Certify) string {
	id := f.ask(fleet.OperationCertify, fleet.Rotation{})
	op := f.W.Operations[id]
	op.Certify = how
	f.W.Operations[id] = op
	return id
}

func (f *fixture) shows(node string, kind fleet.Kind, c fleet.CertificateReport) {
	f.edit = func(r *fleet.Report) {
		for i := range r.Instances {
			if r.Instances[i].Certificate = (&fleet.CertificateReport{Has: 99}); r.Node == node && r.Instances[i].Kind == kind {
				r.Instances[i].Certificate = &c
			}
		}
	}
}

func TestCertificatesFollowTheSpec(t *testing.T) {
	t.Parallel()
	f := certified(t)
	g := &f.W.Spec.Spec.Groups[0]
	g.Certificates.Life = fleet.MinCertificateLife
	f.rest("r1", fleet.OperationDone, asSpec)
	f.holds("1 by own, 3/2")
	g.TLS, g.Certificates.Names = fleet.TLSOff, []string{"redis.example.com"}
	f.rest("r2", fleet.OperationDone, asSpec)
	f.holds("1 by own, 4/4")
	rec := f.W.Groups["main"]
	rec.Certified, g.TLS = nil, fleet.TLSBoth // as after a recovery
	f.W.Groups["main"] = rec
	f.step()
	f.holds("1 by own, 4/4")
	if len(f.W.Operations) != 3 || !f.secrets["main"].TLS.AsSpecified().Equal(g.Certificates) {
		t.Errorf("%+v\n%+v", f.W.Operations, f.secrets["main"].TLS)
	}
}

func TestClientsComeAndGo(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	add := func(id string, life time.Duration) fleet.Certify {
		return fleet.Certify{Add: fleet.ClientCertificate{ID: id, Name: "shop", PEM: id, Ends: f.Now.Add(life)}}
	}
	f.rest(f.certify(add("a", time.Hour)), fleet.OperationDone, "in its spec to create them; nothing was changed")
	f = certified(t)
	f.rest(f.certify(add("damaged", time.Hour)), fleet.OperationDone, "damaged; nothing was changed")
	f.rest(f.certify(add("brief", time.Second)), fleet.OperationDone, "new client certificate in group main for shop")
	f.rest(f.certify(add("a", time.Hour)), fleet.OperationDone, "for shop")
	f.rest(f.certify(add("b", time.Hour)), fleet.OperationDone, "for shop")
	f.holds("1 by own, 5/2")
	f.shows("n2", fleet.KindSentinel, fleet.CertificateReport{Has: 5, Due: true})
	id := f.certify(fleet.Certify{Revoke: []string{"a"}})
	f.rest(id, fleet.OperationRunning, "no other operation in the group")
	f.holds("1 by own, 6/6")
	f.shows("n2", fleet.KindRedis, fleet.CertificateReport{Has: 5, Due: true})
	f.rest(id, fleet.OperationRunning, "waiting for n2")
	f.shows("n2", fleet.KindRedis, fleet.CertificateReport{Has: 5, Problem: "no room"})
	f.rest(id, fleet.OperationRunning, "waiting for n2: no room")
	f.Dead["n2"] = true
	f.rest(id, fleet.OperationDone, "certificate revocation in group main for a; still pending on nodes that are not reporting: n2")
	sec := f.secrets["main"]
	if c := sec.TLS.Clients; len(c) != 2 || c[0].Revoked.IsZero() || c[0].PEM != "" || !c[1].Revoked.IsZero() || c[1].PEM != "b" {
		t.Fatalf("%+v", c)
	}
	for valid, refused := range map[int]bool{99: false, 100: true} {
		sec.TLS = sec.TLS.Clone()
		sec.TLS.Clients = append(slices.Repeat(sec.TLS.Clients[1:2], valid), fleet.ClientCertificate{}, fleet.ClientCertificate{Ends: f.Now.Add(time.Hour), Revoked: f.Now})
		if why := rotation.RefusedClients(sec, add("c", time.Hour), f.W); (why != "") != refused || rotation.RefusedClients(sec, fleet.Certify{Revoke: []string{"b"}}, f.W) != "" {
			t.Errorf("with %d: %q", valid, why)
		}
	}
}

func TestAnExpiredClientStaysUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	f := certified(t)
	for _, c := range []struct{ id, name, want string }{{"a", "batch", "a"}, {"b", "shop", "ab"}, {"c", "batch", "bc"}} {
		expired := fleet.ClientCertificate{ID: c.id, Name: c.name, PEM: c.id, Ends: f.Now.Add(-time.Second)}
		f.rest(f.certify(fleet.Certify{Add: expired}), fleet.OperationDone, "for "+c.name)
		got := ""
		for _, client := range f.secrets["main"].TLS.Clients {
			got += client.ID
		}
		if got != c.want {
			t.Errorf("after adding %s, the group lists %s", c.id, got)
		}
	}
	older := f.W.Groups["main"].Certified // as 0.6.0 wrote it
	older.Issued, older.Clients = nil, map[string]time.Time{"batch": f.Now, "shop": f.Now}
	if f.step(); len(f.W.Groups["main"].Certified.Issued) != 2 {
		t.Errorf("the record was not completed: %+v", f.W.Groups["main"].Certified)
	}
}

func TestAnotherCA(t *testing.T) {
	t.Parallel()
	f := certified(t)
	wrong := f.rest(f.certify(fleet.Certify{Authority: fleet.Authority{Chain: "yours", Key: "sealed"}}), fleet.OperationDone, "another key; nothing was changed")
	id := f.certify(fleet.Certify{Authority: fleet.Authority{Chain: "yours", Key: "opens"}})
	if s := f.step(); s.Authority == nil || s.Authority.Key != "opens" || f.W.Operations[id].Certify.Authority.Key+wrong.Certify.Authority.Key != "" {
		t.Fatalf("%+v", s)
	}
	f.signer.ca = "yours"
	if f.step(); !strings.Contains(f.W.Operations[id].Waits, "to sign the issuer of group main") {
		t.Errorf("%+v", f.W.Operations[id])
	}
	f.rest(id, fleet.OperationDone, "replacement of the fleet CA")
	f.holds("1 by yours, 3/3")
}

func TestANewIssuerStepByStep(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.rest(f.ask(fleet.OperationNewIssuer, fleet.Rotation{}), fleet.OperationDone, "in its spec to create them")
	f = certified(t)
	f.stuck["n2"], f.signer.ca = true, ""
	id := f.ask(fleet.OperationNewIssuer, fleet.Rotation{Grace: fleet.Duration(80 * time.Second)})
	f.rest(id, fleet.OperationPending, "no CA")
	f.signer.ca = "own"
	for _, step := range []struct {
		phase fleet.OperationPhase
		holds string
	}{{fleet.OperationAccepting, "1+2 by own, 3/2"}, {fleet.OperationSwitching, "2-1 by own, 4/4"}} {
		f.rest(id, step.phase, "waiting for n2")
		f.has["n2"] = f.secrets["main"]
		f.rest(id, step.phase, " UTC")
		f.holds(step.holds)
		f.Now = f.Now.Add(time.Minute)
	}
	f.rest(id, fleet.OperationClosing, "waiting for n2")
	f.holds("2 by own, 5/5")
	f.stuck["n2"] = false
	if op := f.rest(id, fleet.OperationDone, "now trusts only the new issuer"); op.Refused || kinds.All().Describe(op) != "issuer rotation for group main" {
		t.Errorf("%+v", op)
	}
}

func TestANewIssuerWithoutANode(t *testing.T) {
	t.Parallel()
	f := certified(t)
	f.stuck["n3"] = true
	f.W.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n3", "redis-main-6379"): {Why: "no answer", Index: 1 << 40}}
	first := f.ask(fleet.OperationNewIssuer, fleet.Rotation{})
	f.rest(first, fleet.OperationAccepting, "redfleet tls new-issuer main --without n3")
	second := f.ask(fleet.OperationNewIssuer, fleet.Rotation{Without: []string{"n3"}})
	f.rest(second, fleet.OperationAccepting, "start the agent or stop the instances")
	f.rest(first, fleet.OperationDone, "took over")
	f.holds("1+2 by own, 3/2")
	f.Dead["n3"] = true
	f.rest(second, fleet.OperationDone, "now trusts only the new issuer")
	f.holds("2 by own, 5/5")
}

// TestANewIssuerThatConsulHasLost checks that an issuer rotation resumes after its operation and
// secret are lost.
func TestANewIssuerThatConsulHasLost(t *testing.T) {
	t.Parallel()
	f := certified(t)
	was, rec := f.secrets["main"], f.W.Groups["main"]
	id := f.ask(fleet.OperationNewIssuer, fleet.Rotation{Grace: hour})
	f.rest(id, fleet.OperationAccepting, " UTC")
	f.Now = f.Now.Add(time.Hour)
	f.rest(id, fleet.OperationSwitching, " UTC")
	kept := f.secrets["main"]
	delete(f.W.Operations, id)
	f.secrets["main"], f.W.Groups["main"], f.stuck["n1"] = was, rec, true
	f.edit = func(r *fleet.Report) { r.Newer = &kept }
	f.report()
	if op := f.rest(id, fleet.OperationSwitching, " UTC"); op.Rotation.Grace != hour {
		t.Errorf("%+v", op)
	}
	f.holds("2-1 by own, 4/4")
}

// TestWhoMentionsNoCertificate checks that an instance that reports no certificate is waited for
// only if it uses TLS.
func TestWhoMentionsNoCertificate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stage fleet.TLSStage
		kind  fleet.Kind
		phase fleet.OperationPhase
	}{{fleet.TLSBoth, fleet.KindRedis, fleet.OperationRunning}, {fleet.TLSBoth, fleet.KindSentinel, fleet.OperationDone}, {fleet.TLSOn, fleet.KindSentinel, fleet.OperationRunning}} {
		f := certified(t)
		rec := f.W.Groups["main"]
		rec.TLS.Stage, f.W.Spec.Spec.Groups[0].TLS = c.stage, c.stage
		f.W.Groups["main"] = rec
		f.edit = func(r *fleet.Report) {
			for i := range r.Instances {
				if r.Instances[i].Kind != c.kind {
					r.Instances[i].Certificate = &fleet.CertificateReport{Has: 99}
				}
			}
		}
		f.rest(f.certify(fleet.Certify{Revoke: []string{"a"}}), c.phase, "")
	}
}

func TestCertificatesOfAGroupThatDoesNotServe(t *testing.T) {
	t.Parallel()
	f := certified(t)
	f.W.Spec.Spec.Groups[0].Name = "other"
	id := f.certify(fleet.Certify{Revoke: []string{"a"}})
	f.rest(id, fleet.OperationPending, "waiting for group main to start serving")
	f.rest(f.ask(fleet.OperationNewIssuer, fleet.Rotation{}), fleet.OperationDone, "is not serving")
	delete(f.W.Groups, "main")
	f.rest(id, fleet.OperationDone, "has no group main")
}

func TestWhoHasTheNewestCertificatesIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	f := certified(t)
	f.shows("n2", fleet.KindRedis, fleet.CertificateReport{Has: 3})
	f.rest(f.certify(fleet.Certify{Revoke: []string{"a"}}), fleet.OperationDone, "certificate revocation in group main for a")
	f.holds("1 by own, 3/3")
}

// TestANewIssuerWaitsForTheSecret checks that an unreadable secret is not treated as having no
// certificates.
func TestANewIssuerWaitsForTheSecret(t *testing.T) {
	t.Parallel()
	f := certified(t)
	clear(f.secrets)
	f.rest(f.ask(fleet.OperationNewIssuer, fleet.Rotation{}), fleet.OperationPending, "no secret")
}

// TestARecordAloneBeginsNoNewIssuer checks that only the secret determines whether there are two
// issuers.
func TestARecordAloneBeginsNoNewIssuer(t *testing.T) {
	t.Parallel()
	f := certified(t)
	f.W.Groups["main"].Certified.TwoIssuers = true
	if s := f.step(); len(s.Operations)+len(s.Secrets) > 0 {
		t.Errorf("%+v", s)
	}
}
