package assess

import (
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// Names of the Sentinel checks.
//
// Deprecated: Use the names in docs/reference/checks.md, which are stable.
const (
	CheckSentinelMaster   = sentinel.CheckMaster
	CheckSentinelPeers    = sentinel.CheckPeers
	CheckSentinelReplicas = sentinel.CheckReplicas
	CheckSentinelReach    = sentinel.CheckReach
	CheckQuorum           = sentinel.CheckQuorum
	CheckMajority         = sentinel.CheckMajority
	CheckPromotable       = sentinel.CheckPromotable
	CheckFailover         = sentinel.CheckFailover
)

// Reached reports whether Sentinel flags show an instance as connected and not down.
//
// Deprecated: It remains only for compatibility with version 0.1.0.
func Reached(flags string) bool { return health.Reached(flags) }
