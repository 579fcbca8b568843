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
	inOffice(t, func(o *office) {
		restartable(o)
		inbox, id, malformed := o.Keys.AuditInbox("main1"), ulid.Make().String(), ulid.Make().String()
		o.put(consul.Set(inbox+malformed, []byte("{")))
		for _, who := range []string{"Ann", "Bob"} {
			o.set(inbox+id, fleet.Audit{ID: "x", Who: who, Witness: "c1", Name: "cli", Args: []string{"main1"},
				Groups: []string{"main2"}, Operations: []string{"1"}})
			o.work()
			if left := o.list(inbox); len(left) > 0 {
				o.t.Errorf("the inbox still has %v", left)
			}
		}
		stored := o.list(o.Keys.Event(id))
		if len(stored) != 1 || len(o.list(o.Keys.Event(malformed))) > 0 {
			o.t.Fatalf("the events are %v", o.list(o.Keys.Events()))
		}
		event, err := records.Decode[fleet.Event](stored[0].Key, stored[0].Value)
		errtest.Must(o.t, err)
		want := &fleet.Audit{ID: id, Who: "Ann", Name: "cli", Args: []string{"main1"}, Groups: []string{"main1"},
			Operations: []string{}, Read: true}
		if diff := cmp.Diff(want, event.Audit); diff != "" {
			o.t.Error(diff)
		}
	})
}
