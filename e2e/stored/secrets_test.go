package stored

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestStateSecret checks that the operator's store finds every record, and the lock and the service that capture-secrets
// added. TestRecords opens the same records, and kubernetes/store tests the Secrets around them.
func TestStateSecret(t *testing.T) {
	eachRelease(t, withHosts, func(t *testing.T, r release) {
		var secrets map[string]struct{ Data map[string][]byte }
		errtest.Must(t, json.Unmarshal(errtest.Value(os.ReadFile(r.path("secrets.json"))), &secrets))
		file := redistest.Write(t, t.TempDir(), "state", secrets["shop-state"].Data["state"])
		_, client := devconsultest.Open(t, devconsul.FileBackend(file), devconsul.Options{NoChecks: true})

		found := map[string][]byte{}
		for _, e := range errtest.Value(client.List(t.Context(), "redfleet/")) {
			found[e.Key] = e.Value
		}
		if diff := cmp.Diff(r.records("consul"), found, cmp.Comparer(bytes.Equal)); diff != "" {
			t.Errorf("wrong records (-want +got):\n%s", diff)
		}
		if lock, _, err := client.Get(t.Context(), "locked"); lock.Session == "" || lock.Flags != 6 {
			t.Errorf("the lock is read as %+v, %v", lock, err)
		}
		services, err := client.Services(t.Context(), "shop")
		if err != nil || len(services) != 1 || services[0].ID != "shop-n1" {
			t.Errorf("the services are read as %+v, %v", services, err)
		}
	})
}
