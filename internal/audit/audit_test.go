package audit

import (
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/consul/consultest"
	"github.com/redfleet/redfleet/internal/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestKeep: two coordinators keep a log that is full. Whoever may write events can neither change an entry nor pass for a coordinator.
func TestKeep(t *testing.T) {
	t.Parallel()
	stand, keys := devconsul.New(devconsul.Options{}), fleet.KeysOf("shop")
	server := httptest.NewServer(stand.Handler())
	c, err := consul.New(consul.Options{Address: server.URL})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer func() { cancel(); running.Wait(); c.Close(); stand.Close(); server.Close() }()
	var old []consul.Op
	for i := range Kept {
		old = append(old, consul.Set(fmt.Sprintf("%s00%04d", keys.Audit(), i), fmt.Appendf(nil, `{"id": "00%04d"}`, i)))
	}
	for some := range slices.Chunk(old, consul.MaxTxnOps) {
		_, err := c.Txn(ctx, some...)
		must(err)
	}
	seen := fleet.Audit{ID: ulid.Make().String(), Who: "Ann", Witness: "c1"}
	must(Witness(ctx, c, keys, seen))
	seen.Who = "somebody else"
	must(Tell(ctx, c, keys, seen))
	must(Tell(ctx, c, keys, fleet.Audit{ID: ulid.MustNewDefault(time.Now().AddDate(1, 0, 0)).String(), Who: "from the future"}))
	last := fleet.Audit{ID: ulid.Make().String(), Who: "Bob", Witness: "c1"}
	must(Tell(ctx, c, keys, last))

	log, _ := test.NewNullLogger()
	running.Go(func() { Keep(ctx, c, keys, log) })
	running.Go(func() { Keep(ctx, c, keys, log) })
	consultest.Eventually(t, 20*time.Second, func() (bool, string) {
		_, found, _ := c.Get(ctx, keys.Audit()+last.ID)
		return found, "the entry is not copied"
	})
	_, err = c.Txn(ctx, consul.Delete(keys.Event(last.ID)))
	must(err)
	got, err := Read(ctx, c, "shop")
	must(err)
	if n := len(got.Entries); n != Kept {
		t.Fatalf("%d entries, want %d", n, Kept)
	}
	if oldest, ann, bob := got.Entries[0], got.Entries[Kept-2], got.Entries[Kept-1]; oldest.ID != "000002" || ann.Who != "Ann" || ann.Witness != "c1" || bob.Who != "Bob" || bob.Witness != "" {
		t.Errorf("the log begins with %+v, and ends with %+v and %+v", oldest, ann, bob)
	}
}
