package groupview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestTraceEventsAreDroppedFirstFromGroupRecords checks that an oversized history drops Sentinel events and keeps
// redfleet's own, however old.
func TestTraceEventsAreDroppedFirstFromGroupRecords(t *testing.T) {
	events := map[string]fleet.Event{"000": {What: "initial master is n1"}}
	for i := 1; i <= 300; i++ {
		events[fmt.Sprintf("%03d", i)] = fleet.Event{Kind: fleet.EventSentinel, Why: strings.Repeat("x", 4<<10)}
	}
	value, err := encodeHistory(events)
	errtest.Must(t, err)
	h, err := records.Decode[fleet.History]("events", value)
	if err != nil || len(value) > maxTxnBytes || h.Events["000"].What == "" || h.Events["300"].Why == "" {
		t.Errorf("%d events in %d bytes, the first %+v (%v)", len(h.Events), len(value), h.Events["000"], err)
	}
}
