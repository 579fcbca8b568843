package assess

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// tlsDrift checks that a serving group has, or is moving to, the spec's TLS mode.
func (v *view) tlsDrift(f *finding) {
	if v.rec == nil || v.rec.Phase != fleet.PhaseServing {
		return
	}
	for _, m := range slices.Concat(v.servers, v.sentinels) {
		if m.inst != nil && m.inst.TLS.Step > v.rec.TLS.Step {
			f.fail(fmt.Sprintf("%s on %s is at TLS stage %s, ahead of the group's record; if that change was intended, apply its spec again", m.id, m.node, m.inst.TLS.Stage))
			return
		}
	}
	for _, r := range v.w.Requests {
		if r.Kind == fleet.OperationTLS && r.Phase != fleet.OperationDone && slices.Contains(r.Groups, v.g.Name) {
			return
		}
	}
	switch is, want := cmp.Or(v.rec.TLS.Stage, fleet.TLSOff), cmp.Or(v.g.TLS, fleet.TLSOff); {
	case is == want:
	case want == fleet.TLSOff:
		keep := fleet.TLSBoth
		if is.From(fleet.TLSSwitched) {
			keep = fleet.TLSOn
		}
		f.fail(fmt.Sprintf("TLS is at stage %s, but the stored spec has no tls%s; to keep TLS, apply a spec with tls = %q; a spec "+
			"without it turns TLS off", is, droppedByOlderApply, keep))
	default:
		f.fail(fmt.Sprintf("TLS is at stage %s, but the spec requires %s; run redfleet apply to change it", is, want))
	}
}

// droppedByOlderApply names the usual reason why a stored spec lacks what a group runs with.
const droppedByOlderApply = " (an older redfleet drops keys that it does not know; see redfleet spec history)"
