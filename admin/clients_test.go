package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestProxiesToSample(t *testing.T) {
	state := State{Groups: []fleet.Assessment{{Name: "main"}}, World: fleet.State{Proxies: map[string]fleet.ProxyRecord{}}}
	for name, edit := range map[string]func(*fleet.ProxyRecord){
		"current": func(*fleet.ProxyRecord) {},
		"gone":    func(p *fleet.ProxyRecord) { p.Alive = false },
		"idle":    func(p *fleet.ProxyRecord) { p.Report.Groups[0].State = fleet.RouteIdle },
		"old":     func(p *fleet.ProxyRecord) { p.Report.KnowsSamples = false },
		"other":   func(p *fleet.ProxyRecord) { p.Report.Groups[0].Group = "other" },
		"stopped": func(p *fleet.ProxyRecord) { p.Report.State = fleet.ProxyStopped },
	} {
		p := fleet.ProxyRecord{Alive: true, Report: fleet.ProxyReport{Name: name, State: fleet.ProxyServing, KnowsSamples: true,
			Groups: []fleet.ProxyGroup{{Group: "main", State: fleet.RouteActive}}}}
		edit(&p)
		state.World.Proxies[name] = p
	}
	var got []string
	for _, p := range proxiesToSample(state, "main") {
		why, _, _ := strings.Cut(p.whySilent, ";")
		got = append(got, fmt.Sprint(p.name, " ", p.awaited, " ", why))
	}
	const want = "current true it did not answer, gone false it is offline, old false it is too old to report its clients"
	if strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
