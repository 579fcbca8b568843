package recovery

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestAMadeUpSecretIsRefused(t *testing.T) {
	t.Parallel()
	l := empty(t)
	l.offer(2)
	offers := l.planRecovery().Offers
	offer := func(i, version int, signed bool, machines ...string) {
		o := offers[node(i)]
		s := &o.Secrets[0]
		if s.Version, s.KeyNodes, s.Signature = version, machines, ""; signed {
			s.Signature = l.o.Key.Sign(fleet.SignedSecret, s.Content())
		}
		l.put(l.keys.Recovery(node(i)), o)
	}
	refused := func(what string, want bool) {
		t.Helper()
		if got := strings.Join(l.planRecovery().Refused, "\n"); strings.Contains(got, "sent by n002 is not signed by a coordinator") != want || !want && got != "" {
			t.Errorf("%s: %q", what, got)
		}
	}
	offer(1, 2, false)
	refused("with the fleet's key", false)
	offer(1, 2, false, node(0))
	refused("it names a machine", true)
	offer(0, 1, true, node(1))
	offer(1, 2, false)
	refused("another names it", true)
	offer(1, 2, true, node(1))
	refused("signed", false)
	offer(0, 1, false)
	offer(1, 2, false)
	l.put(l.keys.Report(node(1)), fleet.Report{Format: fleet.Format, Node: node(1), FleetID: "F", Epoch: 7, Address: "10.0.0.2", OwnKey: true})
	refused("it reports having its own", true)
}

func TestWhatASpecMaySayOfTLS(t *testing.T) {
	t.Parallel()
	spec := func(stage fleet.TLSStage, port int) fleet.Spec {
		return fleet.Spec{Groups: []fleet.GroupSpec{{Name: "main", Topology: fleet.Replication, Nodes: []string{"n1"}, Port: 6379, TLS: stage, TLSPort: port}}}
	}
	for _, c := range []struct {
		runs, given fleet.TLSStage
		port        int
		differs     bool
	}{
		{"", "", 7000, false}, {"", fleet.TLSOff, 0, false}, {"", fleet.TLSBoth, 0, true}, {fleet.TLSBoth, "", 0, true},
		{fleet.TLSBoth, fleet.TLSBoth, 6879, false}, {fleet.TLSBoth, fleet.TLSBoth, 7000, true}, {fleet.TLSOn, fleet.TLSOn, 7000, false},
	} {
		given := spec(c.given, c.port)
		given.Groups[0].Certificates = fleet.CertificatesSpec{Life: fleet.DefaultCertificateLife, Names: []string{"redis.example.com"}}
		if d := differences(spec(c.runs, 0), given); (len(d) > 0) != c.differs {
			t.Errorf("%+v: %q", c, d)
		}
	}
}
