package groupview

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestAuditInboxTakesOnlyReadsOfItsGroup checks that a group's token can neither report a change, name another group,
// claim a witness, nor replace an event.
func TestAuditInboxTakesOnlyReadsOfItsGroup(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		restartable(f)
		inbox, id, malformed := f.Keys.AuditInbox("main1"), ulid.Make().String(), ulid.Make().String()
		f.put(consul.Set(inbox+malformed, []byte("{")))
		for _, who := range []string{"Ann", "Bob"} {
			f.set(inbox+id, fleet.Audit{ID: "x", Who: who, Witness: "c1", Name: "cli", Args: []string{"main1"},
				Groups: []string{"main2"}, Operations: []string{"1"}})
			f.work()
			if left := f.list(inbox); len(left) > 0 {
				f.t.Errorf("the inbox still has %v", left)
			}
		}
		stored := f.list(f.Keys.Event(id))
		if len(stored) != 1 || len(f.list(f.Keys.Event(malformed))) > 0 {
			f.t.Fatalf("the events are %v", f.list(f.Keys.Events()))
		}
		event, err := records.Decode[fleet.Event](stored[0].Key, stored[0].Value)
		errtest.Must(f.t, err)
		want := &fleet.Audit{ID: id, Who: "Ann", Name: "cli", Args: []string{"main1"}, Groups: []string{"main1"},
			Operations: []string{}, Read: true}
		if diff := cmp.Diff(want, event.Audit); diff != "" {
			f.t.Error(diff)
		}
	})
}
