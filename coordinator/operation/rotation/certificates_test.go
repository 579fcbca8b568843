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
	return &fleet.Certified{CertificatesSpec: c.CertificatesSpec, Authority: c.Authority.Chain, Changed: c.Changed, TwoIssuers: len(c.Issuers()) > 1}, nil
}

const asSpec = "certificate update for group main"

// certified returns a town whose group has its first issuer.
func certified(t *testing.T) *town {
	t.Helper()
	to := newTown(t)
	to.W.Spec.Spec.Groups[0].TLS = fleet.TLSBoth
	if s := to.step(); len(s.Groups) > 0 {
		t.Fatalf("without a CA: %+v", s)
	}
	to.signer.ca = "own"
	to.rest("r0", fleet.OperationDone, asSpec)
	to.holds("1 by own, 2/2")
	return to
}

// holds compares group main's certificates with want, formatted as "issuer[+next][-former] by CA,
// Changed/Withdrawn".
func (to *town) holds(want string) {
	to.t.Helper()
	sec, rec := to.secrets["main"], to.W.Groups["main"]
	c := sec.TLS
	got := fmt.Sprintf("%s%s%s by %s, %d/%d", c.Issuer.Own, strings.TrimSuffix("+"+c.Next.Own, "+"), strings.TrimSuffix("-"+c.Former.Own, "-"), c.Authority.Chain, c.Changed, c.Withdrawn)
	if got != want || sec.Changed != 0 || rec.CredentialsVersion != sec.Version || rec.Certified.Changed != c.Changed {
		to.t.Fatalf("it has %s, want %s; the record: %+v", got, want, rec.Certified)
	}
}

func (to *town) certify(how fleet.Certify) string {
	id := to.ask(fleet.OperationCertify, fleet.Rotation{})
	r := to.W.Requests[id]
	r.Certify = how
	to.W.Requests[id] = r
	return id
}

func (to *town) shows(node string, kind fleet.Kind, c fleet.CertificateReport) {
	to.edit = func(r *fleet.Report) {
		for i := range r.Instances {
			if r.Instances[i].Certificate = (&fleet.CertificateReport{Has: 99}); r.Node == node && r.Instances[i].Kind == kind {
				r.Instances[i].Certificate = &c
			}
		}
	}
}

func TestCertificatesFollowTheSpec(t *testing.T) {
	t.Parallel()
	to := certified(t)
	g := &to.W.Spec.Spec.Groups[0]
	g.Certificates.Life = fleet.MinCertificateLife
	to.rest("r1", fleet.OperationDone, asSpec)
	to.holds("1 by own, 3/2")
	g.TLS, g.Certificates.Names = fleet.TLSOff, []string{"redis.example.com"}
	to.rest("r2", fleet.OperationDone, asSpec)
	to.holds("1 by own, 4/4")
	rec := to.W.Groups["main"]
	rec.Certified, g.TLS = nil, fleet.TLSBoth // as after a recovery
	to.W.Groups["main"] = rec
	to.step()
	to.holds("1 by own, 4/4")
	if len(to.W.Requests) != 3 || !to.secrets["main"].TLS.AsSpecified().Equal(g.Certificates) {
		t.Errorf("%+v\n%+v", to.W.Requests, to.secrets["main"].TLS)
	}
}

func TestClientsComeAndGo(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	add := func(id string, life time.Duration) fleet.Certify {
		return fleet.Certify{Add: fleet.ClientCertificate{ID: id, Name: "shop", PEM: id, Ends: to.Now.Add(life)}}
	}
	to.rest(to.certify(add("a", time.Hour)), fleet.OperationDone, "in its spec to create them; nothing was changed")
	to = certified(t)
	to.rest(to.certify(add("damaged", time.Hour)), fleet.OperationDone, "damaged; nothing was changed")
	to.rest(to.certify(add("brief", time.Second)), fleet.OperationDone, "new client certificate in group main for shop")
	to.rest(to.certify(add("a", time.Hour)), fleet.OperationDone, "for shop")
	to.rest(to.certify(add("b", time.Hour)), fleet.OperationDone, "for shop")
	to.holds("1 by own, 5/2")
	to.shows("n2", fleet.KindSentinel, fleet.CertificateReport{Has: 5, Due: true})
	id := to.certify(fleet.Certify{Revoke: []string{"a"}})
	to.rest(id, fleet.OperationRunning, "no other operation in the group")
	to.holds("1 by own, 6/6")
	to.shows("n2", fleet.KindRedis, fleet.CertificateReport{Has: 5, Due: true})
	to.rest(id, fleet.OperationRunning, "waiting for n2")
	to.shows("n2", fleet.KindRedis, fleet.CertificateReport{Has: 5, Problem: "no room"})
	to.rest(id, fleet.OperationRunning, "waiting for n2: no room")
	to.Dead["n2"] = true
	to.rest(id, fleet.OperationDone, "certificate revocation in group main for a; still pending on nodes that are not reporting: n2")
	sec := to.secrets["main"]
	if c := sec.TLS.Clients; len(c) != 2 || c[0].Revoked.IsZero() || c[0].PEM != "" || !c[1].Revoked.IsZero() || c[1].PEM != "b" {
		t.Fatalf("%+v", c)
	}
	for valid, refused := range map[int]bool{99: false, 100: true} {
		sec.TLS = sec.TLS.Clone()
		sec.TLS.Clients = append(slices.Repeat(sec.TLS.Clients[1:2], valid), fleet.ClientCertificate{}, fleet.ClientCertificate{Ends: to.Now.Add(time.Hour), Revoked: to.Now})
		if why := rotation.RefusedClients(sec, add("c", time.Hour), to.W); (why != "") != refused || rotation.RefusedClients(sec, fleet.Certify{Revoke: []string{"b"}}, to.W) != "" {
			t.Errorf("with %d: %q", valid, why)
		}
	}
}

func TestAnotherCA(t *testing.T) {
	t.Parallel()
	to := certified(t)
	wrong := to.rest(to.certify(fleet.Certify{Authority: fleet.Authority{Chain: "yours", Key: "sealed"}}), fleet.OperationDone, "another key; nothing was changed")
	id := to.certify(fleet.Certify{Authority: fleet.Authority{Chain: "yours", Key: "opens"}})
	if s := to.step(); s.Authority == nil || s.Authority.Key != "opens" || to.W.Requests[id].Certify.Authority.Key+wrong.Certify.Authority.Key != "" {
		t.Fatalf("%+v", s)
	}
	to.signer.ca = "yours"
	if to.step(); !strings.Contains(to.W.Requests[id].Waits, "to sign the issuer of group main") {
		t.Errorf("%+v", to.W.Requests[id])
	}
	to.rest(id, fleet.OperationDone, "replacement of the fleet CA")
	to.holds("1 by yours, 3/3")
}

func TestANewIssuerStepByStep(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	to.rest(to.ask(fleet.OperationNewIssuer, fleet.Rotation{}), fleet.OperationDone, "in its spec to create them")
	to = certified(t)
	to.stuck["n2"], to.signer.ca = true, ""
	id := to.ask(fleet.OperationNewIssuer, fleet.Rotation{Grace: fleet.Duration(80 * time.Second)})
	to.rest(id, fleet.OperationPending, "no CA")
	to.signer.ca = "own"
	for _, step := range []struct {
		phase fleet.OperationPhase
		holds string
	}{{fleet.OperationAccepting, "1+2 by own, 3/2"}, {fleet.OperationSwitching, "2-1 by own, 4/4"}} {
		to.rest(id, step.phase, "waiting for n2")
		to.has["n2"] = to.secrets["main"]
		to.rest(id, step.phase, " UTC")
		to.holds(step.holds)
		to.Now = to.Now.Add(time.Minute)
	}
	to.rest(id, fleet.OperationClosing, "waiting for n2")
	to.holds("2 by own, 5/5")
	to.stuck["n2"] = false
	if r := to.rest(id, fleet.OperationDone, "now trusts only the new issuer"); r.Refused || kinds.All().Words(r) != "issuer rotation for group main" {
		t.Errorf("%+v", r)
	}
}

func TestANewIssuerWithoutANode(t *testing.T) {
	t.Parallel()
	to := certified(t)
	to.stuck["n3"] = true
	to.W.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n3", "redis-main-6379"): {Why: "no answer", Index: 1 << 40}}
	first := to.ask(fleet.OperationNewIssuer, fleet.Rotation{})
	to.rest(first, fleet.OperationAccepting, "redfleet tls new-issuer main --without n3")
	second := to.ask(fleet.OperationNewIssuer, fleet.Rotation{Without: []string{"n3"}})
	to.rest(second, fleet.OperationAccepting, "start the agent or stop the instances")
	to.rest(first, fleet.OperationDone, "took over")
	to.holds("1+2 by own, 3/2")
	to.Dead["n3"] = true
	to.rest(second, fleet.OperationDone, "now trusts only the new issuer")
	to.holds("2 by own, 5/5")
}

// TestANewIssuerThatConsulHasLost checks that an issuer rotation resumes after its operation and
// secret are lost.
func TestANewIssuerThatConsulHasLost(t *testing.T) {
	t.Parallel()
	to := certified(t)
	was, rec := to.secrets["main"], to.W.Groups["main"]
	id := to.ask(fleet.OperationNewIssuer, fleet.Rotation{Grace: hour})
	to.rest(id, fleet.OperationAccepting, " UTC")
	to.Now = to.Now.Add(time.Hour)
	to.rest(id, fleet.OperationSwitching, " UTC")
	kept := to.secrets["main"]
	delete(to.W.Requests, id)
	to.secrets["main"], to.W.Groups["main"], to.stuck["n1"] = was, rec, true
	to.edit = func(r *fleet.Report) { r.Newer = &kept }
	to.report()
	if r := to.rest(id, fleet.OperationSwitching, " UTC"); r.Rotation.Grace != hour {
		t.Errorf("%+v", r)
	}
	to.holds("2-1 by own, 4/4")
}

// TestWhoTellsOfNoCertificate checks that an instance that reports no certificate is waited for
// only if it uses TLS.
func TestWhoTellsOfNoCertificate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stage fleet.TLSStage
		kind  fleet.Kind
		phase fleet.OperationPhase
	}{{fleet.TLSBoth, fleet.KindRedis, fleet.OperationRunning}, {fleet.TLSBoth, fleet.KindSentinel, fleet.OperationDone}, {fleet.TLSOn, fleet.KindSentinel, fleet.OperationRunning}} {
		to := certified(t)
		rec := to.W.Groups["main"]
		rec.TLS.Stage, to.W.Spec.Spec.Groups[0].TLS = c.stage, c.stage
		to.W.Groups["main"] = rec
		to.edit = func(r *fleet.Report) {
			for i := range r.Instances {
				if r.Instances[i].Kind != c.kind {
					r.Instances[i].Certificate = &fleet.CertificateReport{Has: 99}
				}
			}
		}
		to.rest(to.certify(fleet.Certify{Revoke: []string{"a"}}), c.phase, "")
	}
}

func TestCertificatesOfAGroupThatDoesNotServe(t *testing.T) {
	t.Parallel()
	to := certified(t)
	to.W.Spec.Spec.Groups[0].Name = "other"
	id := to.certify(fleet.Certify{Revoke: []string{"a"}})
	to.rest(id, fleet.OperationPending, "waiting for group main to start serving")
	to.rest(to.ask(fleet.OperationNewIssuer, fleet.Rotation{}), fleet.OperationDone, "is not serving")
	delete(to.W.Groups, "main")
	to.rest(id, fleet.OperationDone, "has no group main")
}

func TestWhoHasTheNewestCertificatesIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	to := certified(t)
	to.shows("n2", fleet.KindRedis, fleet.CertificateReport{Has: 3})
	to.rest(to.certify(fleet.Certify{Revoke: []string{"a"}}), fleet.OperationDone, "certificate revocation in group main for a")
	to.holds("1 by own, 3/3")
}

// TestANewIssuerWaitsForTheSecret checks that an unreadable secret is not treated as having no
// certificates.
func TestANewIssuerWaitsForTheSecret(t *testing.T) {
	t.Parallel()
	to := certified(t)
	clear(to.secrets)
	to.rest(to.ask(fleet.OperationNewIssuer, fleet.Rotation{}), fleet.OperationPending, "no secret")
}

// TestARecordAloneBeginsNoNewIssuer checks that only the secret determines whether there are two
// issuers.
func TestARecordAloneBeginsNoNewIssuer(t *testing.T) {
	t.Parallel()
	to := certified(t)
	to.W.Groups["main"].Certified.TwoIssuers = true
	if s := to.step(); len(s.Requests)+len(s.Secrets) > 0 {
		t.Errorf("%+v", s)
	}
}
