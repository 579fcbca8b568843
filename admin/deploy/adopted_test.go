package deploy

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestSecureExemptsOnlyListedGroups(t *testing.T) {
	d, _ := deployed(t)
	d.hosts.Secure = true
	groups := []fleet.GroupSpec{{Name: "cache"}, {Name: "queue"}, {Name: "main", TLS: fleet.TLSOn}}
	r := &run{session: &session{directory: d}, state: fleet.State{Spec: &fleet.SpecRecord{Spec: fleet.Spec{Groups: groups}}}}
	d.hosts.PlaintextGroups = []string{"cache"}
	if err := r.checkSecure(); err == nil || !strings.Contains(err.Error(), "yet: queue;") ||
		!strings.Contains(err.Error(), `plaintext_groups = ["cache", "queue"]`) {
		t.Errorf("with one exemption: %v", err)
	}
	d.hosts.PlaintextGroups = []string{"cache", "queue"}
	errtest.Must(t, r.checkSecure())
}

// TestExemptionFiles checks that an exemption is set once, and that ending it keeps the operator's settings.
func TestExemptionFiles(t *testing.T) {
	d, h := deployed(t)
	h.facts.proxy = specfile.ProxyConfig{Fleet: "shop", Name: "n1", Address: h.Address, TLS: fleet.TLSOn,
		Group: map[string]specfile.ProxyGroupConfig{"cache": {Port: 9000}, "own": {TLS: fleet.TLSBoth}}}
	deploy := func(groups ...string) specfile.ProxyConfig {
		t.Helper()
		d.hosts.PlaintextGroups = groups
		for path, file := range d.exemptionFiles(h.Host, h.facts) {
			h.facts.files[path] = file.content
		}
		h.facts.proxy = specfile.ProxyConfig{}
		errtest.Must(t, specfile.ParseSettings(proxyFile, h.facts.files[proxyFile], &h.facts.proxy))
		if again := d.exemptionFiles(h.Host, h.facts); len(again) > 0 {
			t.Errorf("%v: a second run would write %d files", groups, len(again))
		}
		return h.facts.proxy
	}
	if c := deploy("cache", "queue"); c.TLSOf("cache") != fleet.TLSBoth || c.TLSOf("queue") != fleet.TLSBoth ||
		c.TLSOf("main") != fleet.TLSOn {
		t.Errorf("with two exemptions: %+v", c)
	}
	delete(h.facts.files, exemptFile)
	if p := errtest.Value(d.planHost(h.Host, h.facts)); !p.exemptions || p.join {
		t.Error("a run that was interrupted after writing proxy.toml must reload the proxy, and restart nothing")
	}
	deploy("cache", "queue")
	if c := deploy(); c.TLSOf("cache") != fleet.TLSOn || c.TLSOf("own") != fleet.TLSBoth || c.Group["cache"].Port != 9000 {
		t.Errorf("without exemptions: %+v", c)
	}
}
