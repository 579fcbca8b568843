package fleet

import (
	"cmp"
	"encoding/json"
	"slices"
)

// SignedGoal is the name under which a Goal is signed.
const SignedGoal = "goal of a node"

const (
	// maxAncestors is how many earlier goals a goal lists.
	maxAncestors = 16
	// goalSumLength is how many characters of its signature identify a goal.
	goalSumLength = 8
)

// GoalID identifies one goal of a node. The epoch alone does not: a restored Consul can use it a second time.
type GoalID struct {
	Epoch uint64 `json:"epoch"`
	// Sum is the beginning of the signature. It is empty if a coordinator of an older release wrote the goal.
	Sum string `json:"sum,omitempty"`
}

// ID returns the identity of the goal.
func (g Goal) ID() GoalID {
	return GoalID{Epoch: g.Epoch, Sum: g.Signature[:min(len(g.Signature), goalSumLength)]}
}

// Content returns what Signature covers: all other fields.
func (g Goal) Content() []byte {
	g.Signature = ""
	text, _ := json.Marshal(g) // every field can be encoded
	return text
}

// AncestorsOf returns the Ancestors of a goal that replaces the given ones.
func AncestorsOf(replaced ...Goal) (ids []GoalID) {
	for _, g := range replaced {
		if g.Epoch > 0 {
			ids = append(append(ids, g.Ancestors...), g.ID())
		}
	}
	slices.SortFunc(ids, func(a, b GoalID) int { return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Sum, b.Sum)) })
	ids = slices.Compact(ids)
	return ids[max(0, len(ids)-maxAncestors):]
}

// Omits reports whether g was provably planned without knowledge of the other goal. Nothing is provable about a goal
// that is unsigned, or older than all ancestors that g has room for.
func (g Goal) Omits(other Goal) bool {
	if other.Signature == "" || len(g.Ancestors) == maxAncestors && other.Epoch <= g.Ancestors[0].Epoch {
		return false
	}
	covers := func(id GoalID) bool { return id == other.ID() || id.Sum == "" && id.Epoch >= other.Epoch }
	return !covers(g.ID()) && !slices.ContainsFunc(g.Ancestors, covers)
}

// Recovery is an agent's on-disk state, offered so that lost Consul records can be rebuilt (hazard
// K5). The agent writes it only while Consul lacks the control record or the agent's goal.
type Recovery struct {
	Format int    `json:"format"`
	Node   string `json:"node"`
	// Agent, FleetID and Epoch are the stored agent ID, fleet ID and highest accepted goal epoch.
	Agent   string `json:"agent"`
	FleetID string `json:"fleet_id"`
	Epoch   uint64 `json:"epoch"`
	// Goal is the last goal that it accepted.
	Goal Goal `json:"goal"`
	// Secrets holds the secrets of the goal's groups, still encrypted with the fleet key (promise
	// secrets-stay-secret). Secrets that the agent lost are omitted.
	Secrets []Secret `json:"secrets,omitempty"`
	// Diverged is set if Consul has a control record, but its goal for the node omits Goal. The coordinator merges such an offer.
	Diverged bool `json:"diverged,omitempty"`
}
