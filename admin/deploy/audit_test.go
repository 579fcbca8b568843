package deploy

import (
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestAuditEntryNamesTheHost(t *testing.T) {
	t.Parallel()
	_, client := devconsultest.Connect(t, devconsul.Options{})
	report, err := records.Encode(fleet.ProxyReport{Format: fleet.Format, Name: "n4", State: fleet.ProxyStopped})
	errtest.Must(t, err)
	_, err = client.Txn(t.Context(), consul.Set(fleet.KeysOf("shop").Proxy("n4"), report))
	errtest.Must(t, err)
	s := &session{directory: newDirectory(t.TempDir()), entry: &host{consul: client}, ui: admin.Unattended{},
		caller: admin.Caller{Name: "ann", Args: []string{"./fleets/shop", "--yes"}}}
	s.Fleet = "shop"

	errtest.Must(t, s.forgetProxy(t.Context(), "n4"))
	log, err := audit.Read(t.Context(), client, "shop")
	if err != nil || len(log.Entries) != 1 || log.Entries[0].Command() != "proxy forget n4" {
		t.Errorf("the audit log has %+v (%v)", log.Entries, err)
	}
}
