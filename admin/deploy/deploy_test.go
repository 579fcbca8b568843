package deploy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDaemonsBefore060AreRefused covers the check that precedes every change, and also a dry run.
func TestDaemonsBefore060AreRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		report fleet.Report
		want   string
	}{
		"0.5.0":        {fleet.Report{}, "older than 0.6.0: the agent on n1; upgrade the fleet to 0.6.0 first"},
		"0.6.0":        {fleet.Report{Version: "0.6.0"}, "<nil>"},
		"this version": {fleet.Report{Protocol: fleet.Protocol}, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, client := devconsultest.Connect(t, devconsul.Options{})
			c.report.Format, c.report.Node = fleet.Format, "n1"
			lock := errtest.Value(client.CreateSession(t.Context(), "n1", time.Minute, 0))
			_, err := client.Acquire(t.Context(), fleet.KeysOf("shop").Report("n1"), errtest.Value(records.Encode(c.report)), lock)
			errtest.Must(t, err)
			r := &run{session: &session{directory: newDirectory(t.TempDir()), entry: &host{consul: client}, ui: admin.Unattended{}}}
			r.Fleet, r.hosts.Consul.Address = "shop", "127.0.0.1:8500"

			if err := r.readConsul(t.Context()); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
