package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The codes of Operation.By for switchovers whose target is not an operator's choice.
const (
	// CodeMasterReturn is a switchover that returns a master to its preferred place.
	CodeMasterReturn Code = "master-return"
	// CodeNodeCordoned is a switchover away from a cordoned Kubernetes node.
	CodeNodeCordoned Code = "node-cordoned"
)

const (
	// maxReturnWait limits the doubling of the wait.
	maxReturnWait = 24 * time.Hour
	// lastingWaits is how many times return_after a master must stay in its preferred place to reset the wait.
	lastingWaits = 12
)

// MasterReturn is what the leader stores about the master of a group with preferred_master.
type MasterReturn struct {
	// Master is the node of the last known master. Away is set if that is not a preferred node.
	Master string `json:"master"`
	Away   bool   `json:"away,omitempty"`
	// Since is the time of the last change of Master or Away, or of the last attempt, by the coordinator's clock.
	Since time.Time `json:"since"`
	// Attempts counts the returns that were started since one has lasted. Failure is why the last one failed.
	Attempts int    `json:"attempts,omitempty"`
	Failure  string `json:"failure,omitempty"`
	// Chosen is the node to which the operator ChosenBy moved the master.
	Chosen   string `json:"chosen,omitempty"`
	ChosenBy string `json:"chosen_by,omitempty"`
}

// Due returns the end of the wait, which doubles with each attempt.
func (r MasterReturn) Due(p PreferredMasterSpec) time.Time {
	wait := p.Wait()
	for n := 0; n < r.Attempts && wait < maxReturnWait; n++ {
		wait = min(2*wait, maxReturnWait)
	}
	return r.Since.Add(wait)
}

// Observe returns r updated for a master that is running on a node.
func (r MasterReturn) Observe(p PreferredMasterSpec, master string, away bool, now time.Time) MasterReturn {
	if master != r.Master && master != r.Chosen {
		r.Chosen, r.ChosenBy = "", ""
	}
	if master != r.Master || away != r.Away {
		r.Master, r.Away, r.Since, r.Failure = master, away, now, ""
	}
	if !away && now.Sub(r.Since)/lastingWaits >= p.Wait() {
		r.Attempts = 0
	}
	return r
}

// Preference describes where the master of a group belongs, and when it returns there.
type Preference struct {
	// Nodes lists the group's nodes on which the master belongs. Zone is set if the spec names a zone.
	Nodes []string `json:"nodes"`
	Zone  string   `json:"zone,omitempty"`
	// Away is true if the master is on another node. The fields below are only set then.
	Away bool `json:"away"`
	// ChosenBy is the operator whose `failover --to` keeps the master where it is.
	ChosenBy string `json:"chosen_by,omitempty"`
	// ReturnAt is when the wait ends. It is absent if an operator chose the master.
	ReturnAt time.Time `json:"return_at,omitzero"`
	// Target is the node to which the master can return. Otherwise Blocked is what prevents that, apart from the wait.
	Target  string `json:"target,omitempty"`
	Blocked string `json:"blocked,omitempty"`
	// Returning is true during the switchover. Failure is why the last attempt failed.
	Returning bool   `json:"returning,omitempty"`
	Failure   string `json:"failure,omitempty"`
	// Summary describes all this in a sentence.
	Summary string `json:"summary,omitempty"`
}

// Place names the preferred place, as in "zone a" or "n1 or n2".
func (p PreferredMasterSpec) Place() string {
	if p.Zone != "" {
		return "zone " + p.Zone
	}
	return strings.Join(p.Nodes, " or ")
}

// PreferenceWarnings describes the names in g's preferred_master that match none of its nodes.
func (st State) PreferenceWarnings(g GroupSpec) (warnings []string) {
	p := g.PreferredMaster
	for _, node := range p.Nodes {
		if !slices.Contains(g.Nodes, node) {
			warnings = append(warnings, fmt.Sprintf("preferred_master names %s, which has no server of the group; "+
				"its servers are on %s", node, strings.Join(g.Nodes, ", ")))
		}
	}
	if p.Zone == "" || len(st.PreferredNodes(g)) > 0 {
		return warnings
	}
	var zones []string
	for _, node := range g.Nodes {
		if _, reported := st.Reports[node]; !reported {
			return nil
		}
		zones = append(zones, node+": "+cmp.Or(st.ZoneOf(node), "no zone"))
	}
	return []string{fmt.Sprintf("preferred_master names zone %s, but no server of the group is in that zone (%s)",
		p.Zone, strings.Join(zones, ", "))}
}
