package fleet

import "time"

// Claim gives one agent the right to request a failover of a group (hazard S18). It is valid only
// while a session holds its key. The agent of a crashed master writes it, and releases it once the
// sentinels report another master or it decides against the request.
type Claim struct {
	Format  int    `json:"format"`
	Group   string `json:"group"`
	GroupID string `json:"group_id"`
	// ID is unique to each crash.
	ID string `json:"id"`
	// Node is the claiming agent's node, and Master its crashed server.
	Node   string `json:"node"`
	Master Addr   `json:"master"`
	// Sentinel is the node of the only sentinel that gets the request.
	Sentinel string    `json:"sentinel"`
	At       time.Time `json:"at"`
}
