package deploy

import (
	"fmt"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
)

func TestParseEngines(t *testing.T) {
	r := parseEngines(`redis Valkey server v=8.0.1 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64
valkey Valkey server v=8.0.1 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64
other Redis server v=7.4.7 sha=00000000:0
other Server v=7.2.5 sha=00000000:0
other 
`)
	if got := fmt.Sprint(r.Engines, r.OtherEngines); got != "[valkey 8.0.1] [redis 7.4.7 valkey 7.2.5]" {
		t.Error(got)
	}
}

func TestMaintainUsage(t *testing.T) {
	for _, r := range []MaintainRequest{
		{Run: " ", Reboot: true, Timeout: time.Minute},
		{Run: "true", Reboot: true, RebootIfNeeded: true, Timeout: time.Minute},
		{Run: "true"},
	} {
		if _, err := Maintain(t.Context(), admin.Caller{}, r, admin.Unattended{}); admin.ExitCode(err) != admin.ExitUsage {
			t.Errorf("%+v: %v", r, err)
		}
	}
}
