package fleet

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
