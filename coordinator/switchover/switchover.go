// Package switchover performs a switchover of a live group, following the decisions of internal/ha/switchover.
// [Runner.Run] takes the fleet's lock, checks the preconditions, moves the master, and waits until the group is
// healthy. Drills use the same lock and checks.
//
// The master's write pause is bounded, so writes resume automatically if the process dies.
//
// The pause also blocks Sentinel's hello messages and the pings queued behind them, so its length
// keeps an abandoned switchover below down-after.
//
// If the sentinel stops responding before the promotion, writes resume after one more pause, and a
// late promotion can lose them.
package switchover

import (
	"errors"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Errors for use with errors.Is.
var (
	// ErrLocked means that another drill or switchover is running in the fleet.
	ErrLocked = errors.New("another drill or switchover is in progress in this fleet")
	// ErrRefused means that a precondition failed.
	ErrRefused = errors.New("nothing was changed")
	// ErrElsewhere means that the master is not on the operation's Node. It is returned together with ErrRefused.
	ErrElsewhere = errors.New("the master is on another node")
	// ErrUnchanged means that the master did not change.
	ErrUnchanged = errors.New("nothing was changed")
	// ErrLeft means that a failover was requested and its outcome is up to Sentinel. Writes
	// acknowledged meanwhile can be lost (hazard S13).
	ErrLeft = errors.New("the failover was left to Sentinel")
	// ErrAstray means that the master moved to a node other than the requested one.
	ErrAstray = errors.New("the master did not move to the requested node")
	// ErrLapsed means that the master moved, but writes may be lost because the pause expired
	// first: this process stalled or the old master did not respond.
	ErrLapsed = errors.New("the write pause expired before the old master became a replica")
)

// The effects of a switchover, in order.
const (
	LabelProxies  effect.Label = "switchover: tell the proxies"
	LabelPause    effect.Label = "switchover: hold the master's writes"
	LabelAsk      effect.Label = "switchover: ask one sentinel for a failover"
	LabelFollow   effect.Label = "switchover: have the other replicas follow the new master"
	LabelAnnounce effect.Label = "switchover: tell the other sentinels of the new master"
	LabelDemote   effect.Label = "switchover: make the old master a replica of the new one"
	LabelKeep     effect.Label = "switchover: have an adopted master write its role down"
	LabelUnpause  effect.Label = "switchover: let the writes go on"
	LabelClients  effect.Label = "switchover: end the connections to the old master"
)

// The effects around a switchover, which drills share.
const (
	LabelLock   effect.Label = "drill: hold the lock"
	LabelUnlock effect.Label = "drill: give the lock up"
	LabelEvent  effect.Label = "drill: record who asked for a failover"
)

// Labels returns the effects common to all switchovers.
func Labels() []effect.Label {
	return []effect.Label{LabelPause, LabelAsk, LabelFollow, LabelAnnounce, LabelDemote, LabelUnpause, LabelClients}
}

// DialSentinel returns a client for one of the group's sentinels.
func DialSentinel(via redis.Network, t switchover.Target, at fleet.Addr, password secret.Password) *redis.SentinelClient {
	return via.Sentinel(at, t.SentinelPassword(password.Reveal()))
}
