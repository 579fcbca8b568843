package newest

import "testing"

// TestAbandonedTermKeepsFiles checks that a returning master's files are kept even if its position shows no loss.
func TestAbandonedTermKeepsFiles(t *testing.T) {
	successor := PositionRecord{History: []Span{{ReplID: "old", End: 100}, {ReplID: "new"}}}
	var returning PositionRecord
	at := Position{ReplID: "old", Offset: 100, Written: 100}
	if loss := returning.Discarded(at, successor.History); loss != (Loss{}) {
		t.Errorf("after an ordinary failover: %+v", loss)
	}
	successor.MarkAbandoned()
	if loss := returning.Discarded(at, successor.History); !loss.Possible {
		t.Errorf("after a promotion without a majority: %+v", loss)
	}
}
