package proxy

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestOlderRouteKeepsTLS(t *testing.T) {
	on, off := fleet.TLSMode{Stage: fleet.TLSOn, Step: 5}, fleet.TLSMode{Stage: fleet.TLSOff, Step: 10}
	for name, tc := range map[string]struct {
		id           string
		stored, want fleet.TLSMode
	}{
		"from before TLS": {"a", fleet.TLSMode{}, on},
		"from a snapshot": {"a", fleet.TLSMode{Stage: fleet.TLSPrepared, Step: 1}, on},
		"the way back":    {"a", off, off},
		"another group":   {id: "b"},
	} {
		p := &proxy{routes: map[string]fleet.Route{"main": {GroupID: "a", TLS: on, Certificates: &fleet.Certificates{}}}}
		p.Config.StateDir = t.TempDir()
		p.mergeRoutes(map[string]fleet.Route{"main": {GroupID: tc.id, Port: 7, TLS: tc.stored}})
		if got := p.routes["main"]; got.TLS != tc.want || got.Port != 7 || (got.Certificates != nil) != tc.want.Certified() {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestRouteFile(t *testing.T) {
	const route = `{"format":1,"group":"main","port":1}`
	for name, tc := range map[string]struct {
		file           string
		cached, stored int
		port, warnings int
	}{
		"alone":         {file: route, port: 1},
		"missing":       {},
		"damaged":       {file: route[:20], warnings: 1},
		"and the cache": {file: route, cached: 2, port: 2},
		"and Consul":    {file: route, stored: 3, port: 3},
	} {
		log, logged := test.NewNullLogger()
		p := &proxy{Options: Options{Log: log, RouteFile: filepath.Join(t.TempDir(), "main")}, inherited: receiveHandover(nil, log)}
		p.Config.Fleet, p.Config.StateDir = "shop", t.TempDir()
		if tc.file != "" {
			errtest.Must(t, os.WriteFile(p.RouteFile, []byte(tc.file), 0o600))
		}
		if tc.cached != 0 {
			p.routes = map[string]fleet.Route{"main": {Group: "main", Port: tc.cached}}
			p.saveRoutes()
		}
		p.routes = p.readRoutes()
		if tc.stored != 0 {
			p.mergeRoutes(map[string]fleet.Route{"main": {Group: "main", Port: tc.stored}})
		}
		if got := p.routes["main"].Port; got != tc.port || len(logged.AllEntries()) != tc.warnings {
			t.Errorf("%s: port %d, want %d; %d warnings", name, got, tc.port, len(logged.AllEntries()))
		}
	}
}
