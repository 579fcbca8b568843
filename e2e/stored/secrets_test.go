package stored

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// secret returns the data of one of the operator's Secrets. The kubernetes module tests their types and metadata.
func (r release) secret(name string) map[string][]byte {
	var all []struct {
		Metadata struct{ Name string }
		Data     map[string][]byte
	}
	errtest.Must(r.t, json.Unmarshal(errtest.Value(os.ReadFile(r.path("secrets.json"))), &all))
	for _, s := range all {
		if s.Metadata.Name == name {
			return s.Data
		}
	}
	r.t.Fatalf("the fixtures have no Secret %s", name)
	return nil
}

// TestStateSecret checks that the operator's store finds every record, and the lock and the service that capture-secrets
// added. TestRecords opens the same records.
func TestStateSecret(t *testing.T) {
	eachRelease(t, withHosts, func(t *testing.T, r release) {
		file := redistest.Write(t, t.TempDir(), "state", r.secret("shop-state")["state"])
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
		if err != nil || len(services) != 1 {
			t.Fatalf("the services are read as %+v, %v", services, err)
		}
		t.Logf("%+v", services)
	})
}

// TestKeySecret decrypts a group's secret with the fleet key from the operator's Secret.
func TestKeySecret(t *testing.T) {
	eachRelease(t, withHosts, func(t *testing.T, r release) {
		const record = "redfleet/shop/secret/sessions"
		data := r.secret("shop-key")
		key := errtest.Value(secret.ParseKey("fleet.key", data["fleet.key"]))
		r.checkSecret(key, decode[fleet.Secret](r, record, r.records("consul")[record]))

		proxyKey := errtest.Value(secret.ParseKey("proxy.key", data["proxy.key"]))
		want := errtest.Value(key.ForProxy("shop")).Recipient()
		if got := errtest.Value(proxyKey.ForProxy("shop")).Recipient(); got != want {
			t.Errorf("the proxy key is %s, but today's leader would encrypt for %s", got, want)
		}
	})
}
