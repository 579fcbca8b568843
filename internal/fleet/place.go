package fleet

// Placement selects a group's nodes by label and count. It occurs only in spec files; `plan` and
// `apply` resolve it to node names before the spec reaches Consul.
type Placement struct {
	// Count is the number of nodes, from 1 to 100. Required.
	Count int `toml:"count,omitzero"`
	// Labels are the labels that a node must have in its agent.toml, such as `{ tier = "cache" }`.
	// Default: any node.
	Labels map[string]string `toml:"labels,omitempty"`
}

// Choice explains why placement keeps, adds or removes a node.
type Choice struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	Zone  string `json:"zone,omitempty"`
	// Does is `stays`, `comes` or `goes`.
	Does   string `json:"does"`
	Reason string `json:"reason"`
}

// Values of Choice.Does.
const (
	PlacementKeep   = "stays"
	PlacementAdd    = "comes"
	PlacementRemove = "goes"
)
