package fleet

// Placement asks for a group's nodes by label and count. It stands in a spec's file alone: `plan` and `apply`
// put names in its place, and Consul gets those.
type Placement struct {
	Count  int               `toml:"count,omitzero"`
	Labels map[string]string `toml:"labels,omitempty"`
}

// Choice says why a node has a placed group's server, or has it no more.
type Choice struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	Zone  string `json:"zone,omitempty"`
	// Does is Stays, Comes or Goes.
	Does   string `json:"does"`
	Reason string `json:"reason"`
}

// What a node does by a Choice.
const (
	Stays = "stays"
	Comes = "comes"
	Goes  = "goes"
)
