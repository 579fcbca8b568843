package fleet

import (
	"encoding/json"
	"time"
)

// RequestKind names an operator's verb.
type RequestKind string

// The kinds of request.
const (
	// RequestReplace takes a node out of every group that it is in and puts
	// another one, a new machine under the same name, or nobody in its place.
	RequestReplace RequestKind = "replace-node"
	// RequestRemove takes a group out of the fleet and keeps its data.
	RequestRemove RequestKind = "remove-group"
	// RequestRemake does the same to a group that never served, whose spec was
	// corrected or leaves it out; one that serves by now it leaves alone.
	RequestRemake RequestKind = "remake-group"
	// RequestPurge deletes the data that a group left when it was removed.
	RequestPurge RequestKind = "purge-group"
	// RequestSettings brings changed directives to the servers of a group that serves.
	RequestSettings RequestKind = "change-settings"
	// RequestReshape brings a group that serves to the members, the sentinels' settings and the service of the spec.
	RequestReshape RequestKind = "change-group"
	// RequestRollout starts the servers of groups that serve anew, one at a time, with the
	// directives of the spec.
	RequestRollout RequestKind = "rollout"
	// RequestFailover moves the master of a group away from a node, and loses no write.
	RequestFailover RequestKind = "failover"
	// RequestDrain makes a node fit to go down, and RequestUndrain takes that back.
	RequestDrain   RequestKind = "drain-node"
	RequestUndrain RequestKind = "undrain-node"
	// RequestAdopt takes over a group that was built by hand, as it runs.
	RequestAdopt RequestKind = "adopt-group"
	// RequestUnshare gives an adopted group sentinels of its own in place of those that watch other masters too.
	RequestUnshare RequestKind = "leave-shared"
	// RequestRestore and RequestImport stand for a command that copies data into a group.
	RequestRestore RequestKind = "restore"
	RequestImport  RequestKind = "import"
)

// RequestPhase is how far a request has come.
type RequestPhase string

// The phases of a request. Each one is left only when what it is for is seen to
// be true, so that a coordinator that dies in one leaves it to the next (promise
// resumable).
const (
	// RequestMade: the operator wrote it, and nothing was done yet.
	RequestMade RequestPhase = "made"
	// RequestLeaving: the group records name the new members, and the goals
	// follow them. It lasts until what the node ran is seen to be down.
	RequestLeaving RequestPhase = "leaving"
	// RequestForgetting: the sentinels forget who left, one after the other
	// (hazard S5).
	RequestForgetting RequestPhase = "forgetting"
	// RequestSettling: until every group that it touched is verified.
	RequestSettling RequestPhase = "settling"
	// RequestBegun: a request of any kind but RequestReplace is being carried out. The
	// three phases before are RequestReplace's alone: a coordinator of the first release
	// looks at the phase and not at the kind, and would take out a node that has no name.
	// This one it does not know, so it refuses the request and says so.
	RequestBegun RequestPhase = "begun"
	// RequestSteering: a failover waits until the sentinels prefer the node that it has to lead to.
	RequestSteering RequestPhase = "steering"
	// RequestCanary: a rollout starts its first server anew. RequestSoak: that one has to stay
	// well. RequestWaves: all others follow.
	RequestCanary RequestPhase = "canary"
	RequestSoak   RequestPhase = "soak"
	RequestWaves  RequestPhase = "waves"
	// RequestDone: nothing is left to do.
	RequestDone RequestPhase = "done"
)

// Request is an operation: what an operator asked for, and how far it is. The operator makes
// the record, and can pause it, or end it before it has begun. All else the lease holder writes,
// so that a closed laptop loses nothing. Each writes only over the record that it read.
type Request struct {
	Format int         `json:"format"`
	ID     string      `json:"id"`
	Kind   RequestKind `json:"kind"`
	By     string      `json:"by,omitempty"`
	At     time.Time   `json:"at"`
	// Node is the node that the request is about, With the one that takes its
	// place: empty for nobody, and Node itself for a new machine under its name.
	Node string `json:"node"`
	With string `json:"with,omitempty"`
	// To is the node that a failover has to lead to; Node may be empty then, for wherever the master is.
	To string `json:"to,omitempty"`
	// Into is the group that a restore or an import fills. It is not among Groups, because it does not change what the
	// group runs. Renewals counts how often the command has confirmed that it still runs.
	Into     string `json:"into,omitempty"`
	Renewals int    `json:"renewals,omitempty"`
	// Skip are the groups that a drain does not look after. Its deadline is Within.
	Skip []string `json:"skip,omitempty"`
	// Before are the groups as the spec had them before it was asked for, to take it back.
	Before []GroupSpec `json:"before,omitempty"`
	// Marks are what the spec's record had of the request's groups beside that; nil where it was
	// not noted.
	Marks *Marks `json:"marks,omitempty"`
	// Added are the groups that came into the spec with it, and go where it is aborted.
	Added []string `json:"added,omitempty"`
	// Agreed names who said that no client needs the shared sentinels any more.
	Agreed string `json:"agreed,omitempty"`
	// Force are the checks that a failover passes over; Within is how long the group may take
	// to be whole after it.
	Force  []string `json:"force,omitempty"`
	Within Duration `json:"within,omitempty"`
	// Drill is the session with which the drill that asks for a failover holds the fleet's lock.
	Drill string `json:"drill,omitempty"`
	// Ask is the name under which it was asked for at a desk.
	Ask string `json:"ask,omitempty"`
	// Cluster is there for an operation on a cluster.
	Cluster ClusterRequest `json:"cluster,omitzero"`
	// Site is there for a promotion or a demotion.
	Site SiteRequest `json:"site,omitzero"`
	// Certify is what is to change of a group's certificates.
	Certify Certify `json:"certify,omitzero"`
	// Rotation is how a rotation was asked for.
	Rotation Rotation `json:"rotation,omitzero"`
	// Rollout is how a rollout was asked for, Canary its first server while that soaks.
	Rollout Rollout `json:"rollout,omitzero"`
	Canary  Canary  `json:"canary,omitzero"`
	// Windows are those in which a rollout switches its masters together. Part names the rollout in
	// whose window a failover is to be.
	Windows []Window `json:"windows,omitempty"`
	Part    string   `json:"part,omitempty"`
	// Groups are the groups that it touches.
	Groups []string     `json:"groups,omitempty"`
	Phase  RequestPhase `json:"phase"`
	// Since is when the phase began, by the coordinator's clock.
	Since time.Time `json:"since,omitzero"`
	// Paused names who had it stand still.
	Paused string `json:"paused,omitempty"`
	// Halted: it met a failure, which Waits names, and does nothing more until it is resumed.
	// Resumed: it was, and the time of its phase is to count anew.
	Halted  bool `json:"halted,omitempty"`
	Resumed bool `json:"resumed,omitempty"`
	// Waits says what the phase waits for; empty when for nothing.
	Waits string `json:"waits,omitempty"`
	// Outcome says, at the end, what was done or why nothing was.
	Outcome string `json:"outcome,omitempty"`
	// Refused: the request was ended without being carried out.
	Refused bool `json:"refused,omitempty"`
	// Result is what the verb that asked has to know of the outcome, in the kind's own form.
	Result json.RawMessage `json:"result,omitempty"`
}

// Lasts: it can stand still for days, or waits for a failover itself, and so keeps no failover away.
func (r Request) Lasts() bool {
	return r.Kind == RequestRollout || r.Kind == RequestReshape || r.Kind == RequestUnshare || r.Kind == RequestTLS || r.Rotates()
}

// Marks are what a SpecRecord says of groups beside the spec, each by group.
type Marks struct {
	Passwords     map[string]string   `json:"passwords,omitempty"`
	InitialMaster map[string]string   `json:"initial_master,omitempty"`
	Adopt         map[string]Adoption `json:"adopt,omitempty"`
}

// Membership is who makes up a group since it was changed. It stands in the
// group's record; a group that was never changed has none and is as it was made.
type Membership struct {
	// Change counts the changes, from 1.
	Change int `json:"change"`
	// Request is the request that made the last change.
	Request   string   `json:"request"`
	Servers   []string `json:"servers"`
	Sentinels []string `json:"sentinels,omitempty"`
	Quorum    int      `json:"quorum,omitempty"`
	// Monitor is how the sentinels watch since that was changed, or since the group got any, at SentinelPort.
	// The quorum above counts.
	Monitor      *Monitor `json:"monitor,omitempty"`
	SentinelPort int      `json:"sentinel_port,omitempty"`
	// Service is its name in Consul's catalog; empty where the goals say that.
	Service string `json:"service,omitempty"`
	// Joining are those that were added and have not arrived yet.
	Joining *Joining `json:"joining,omitempty"`
	// Retired are the nodes that left: what they ran of the group is to stay down
	// should they come back. Their files are kept (promise data-wins).
	Retired []string `json:"retired,omitempty"`
	// Rebuilt: the record was made anew from what the agents keep, so that more nodes
	// may have left than Retired names.
	Rebuilt bool `json:"rebuilt,omitempty"`
	// Forget is the one sentinel that was asked last to forget who left.
	Forget *Forget `json:"forget,omitempty"`
	// Forgets counts the tokens, so that none is used twice.
	Forgets int `json:"forgets,omitempty"`
}

// Forget asks one sentinel to forget, by SENTINEL RESET, whom it knows of its
// group, and to learn anew. A token is carried out once at most (hazard S5).
type Forget struct {
	Node  string `json:"node"`
	Token string `json:"token"`
}
