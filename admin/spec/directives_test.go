package spec

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/agent/directives"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestApplyWithTheEngineOfAnAgent(t *testing.T) {
	local := enginetest.Installed(t)
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	const always, unchanged = 100, "Changes:false"
	for _, c := range []struct {
		name, directive, value string
		// answers is the number of requests after which the agent fails.
		answers int32
		want    string
		applies bool
	}{
		{"live", "maxmemory", "100mb", always, "[maxmemory 100mb] Rolls:false", true},
		{"restart", "databases", "32", always, "[databases 32] Rolls:true", true},
		{"the default", "databases", "16", always, unchanged, false},
		{"rejected", "maxmemory-policy", "often", always, "config.maxmemory-policy: " + local.String() + " refuses", false},
		{"no unit", "maxmemory", "100", always, "check the unit", false},
		{"no agent", "hz", "20", 0, "no agent is available", false},
		{"agent lost", "hz", "20", 3, "did not validate the directives", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var requests atomic.Int32
			agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if requests.Add(1) > c.answers {
					panic(http.ErrAbortHandler)
				}
				directives.Handler(key).ServeHTTP(w, r)
			}))
			defer agent.Close()
			s, ui, record := admintest.NewSite(t), &admintest.Recorder{Answer: true}, admintest.ShopRecord()
			record.Spec.Groups[0].Engine = local.Name
			s.Put(s.Keys.Spec(), record)
			admintest.StoreServingGroup(s)
			client := s.Client()
			client.FindEngine = directives.Finder(key, []string{agent.Listener.Addr().String()})
			request := param.Defaults[ApplyRequest]()
			request.Spec = &record.Spec
			request.Spec.Groups[0].Config = fleet.Directives{c.directive: {c.value}}
			_, err := Apply(t.Context(), client, request, ui)
			output := fmt.Sprintf("%v\n%+v\n%q", err, ui.Previews, ui.Steps)
			written := len(s.Spec().Spec.Groups[0].Config) > 0
			if (err == nil) != (c.applies || c.want == unchanged) || written != c.applies || !strings.Contains(output, c.want) {
				t.Errorf("written: %v; want %q in\n%s", written, c.want, output)
			}
		})
	}
}
