package plan

import "github.com/redfleet/redfleet/internal/ha/topology/sentinel"

// SentinelID returns the myid of a group's sentinel on a node.
//
// Deprecated: Read the ID from the node's goal.
func SentinelID(groupID, node string) string { return sentinel.ID(groupID, node) }
