package devconsul

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/fleet"
)

// This file holds all that the server knows about redfleet's records.

// hasHeartbeats reports whether p is the report of a live agent. No other record is rewritten at rest:
// a proxy writes its report only when it changes.
func hasHeartbeats(p *api.KVPair) bool {
	return p.Session != "" && strings.HasPrefix(p.Key, fleet.KeysOf(fleet.NameIn(p.Key)).Reports())
}

// samePairExceptTime reports whether b is a, or a later copy of the report a with only a new time.
func samePairExceptTime(a, b *api.KVPair) bool {
	if a == b {
		return true
	}
	if !hasHeartbeats(a) || a.Session != b.Session || a.Flags != b.Flags || a.CreateIndex != b.CreateIndex {
		return false
	}
	// Not fleet.Report, which would hide the fields of a newer agent.
	var x, y map[string]json.RawMessage
	if json.Unmarshal(a.Value, &x) != nil || json.Unmarshal(b.Value, &y) != nil {
		return false
	}
	delete(x, "at")
	delete(y, "at")
	return maps.EqualFunc(x, y, func(v, w json.RawMessage) bool { return bytes.Equal(v, w) })
}

// dropHistory deletes the oldest events and audit entries, a quarter of their bytes, but none that the
// current change wrote. The audit entries of reads go before all others. It returns false if there are none.
func (st *state) dropHistory() bool {
	var history, reads []*api.KVPair
	for _, p := range st.list("") {
		keys := fleet.KeysOf(fleet.NameIn(p.Key))
		if p.ModifyIndex < st.index && (strings.HasPrefix(p.Key, keys.Events()) || strings.HasPrefix(p.Key, keys.Audit())) {
			if history = append(history, p); bytes.Contains(p.Value, []byte(`"read":true`)) { // fleet.Audit.Read
				reads = append(reads, p)
			}
		}
	}
	if len(reads) > 0 {
		history = reads
	}
	excess := 0
	for _, p := range history {
		excess += pairSize(p)
	}
	slices.SortStableFunc(history, func(a, b *api.KVPair) int { return cmp.Compare(a.ModifyIndex, b.ModifyIndex) })
	excess /= 4
	for _, p := range history {
		st.remove(p.Key)
		if excess -= pairSize(p); excess <= 0 {
			break
		}
	}
	return len(history) > 0
}

func pairSize(p *api.KVPair) int { return len(p.Key) + len(p.Value) }

// size returns the bytes of all keys and values.
func (st *state) size() (n int) {
	for _, p := range st.kv {
		n += pairSize(p)
	}
	return n
}
