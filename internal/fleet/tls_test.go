package fleet

import (
	"fmt"
	"strings"
	"testing"
)

func TestTLSInASpec(t *testing.T) {
	for want, g := range map[string]GroupSpec{
		"[]":                         {TLS: TLSOn},
		`unknown tls "ready"`:        {TLS: TLSReady},
		`did you mean "on"`:          {TLS: "On"},
		"port 6379 is already used":  {TLS: TLSBoth, TLSPort: 6379},
		"port 26379 is already used": {TLS: TLSBoth, TLSPort: 26379},
		"70000 is not a valid port":  {TLS: TLSBoth, TLSPort: 70000},
		"would be 65900":             {TLS: TLSBoth, Port: 65400},
		"replicates in plaintext":    {TLS: TLSBoth, Site: &SiteSpec{Servers: []string{"10.9.0.1"}}},
		"trust requires tls":         {Site: &SiteSpec{Servers: []string{"10.9.0.1"}, Trust: "issuer"}},
	} {
		g.Name, g.Nodes = "main", []string{"n1", "n2", "n3"}
		if _, errs := (Spec{Fleet: FleetSpec{Name: "shop"}, Groups: []GroupSpec{g}}).Validate(); !strings.Contains(fmt.Sprint(errs), want) {
			t.Errorf("want %s: %v", want, errs)
		}
	}
}
