package fleet

// MissedCheck records that Consul's checks of an instance get no response, because the agent is
// unresponsive or Consul has lost the node. An error response is not silence.
type MissedCheck struct {
	// Why completes a sentence about the agent: "is not responding to Consul's check".
	Why string
	// Index is the Consul index of the finding. A later report supersedes it.
	Index uint64
}

// QualifiedID returns a name for an instance that is unique within the fleet.
func QualifiedID(node string, id InstanceID) string { return node + "-" + string(id) }

// ServiceID returns the ID under which an agent registers an instance with Consul.
func ServiceID(fleet, node string, id InstanceID) string { return fleet + "-" + QualifiedID(node, id) }
