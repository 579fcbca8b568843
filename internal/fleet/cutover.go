package fleet

import "slices"

// OperationCutover moves a group's Cutover to the phase that the operation names. It lists no Groups, because it must
// not queue behind other operations while clients wait.
const OperationCutover OperationKind = "cut-over"

// CutoverPhase is how far a group is closed.
type CutoverPhase string

// The phases of a cutover, in order.
const (
	// CutoverClosing makes agents store the closure and close the replicas. They leave a running master as it is, so that
	// the import can close it during its write pause. The leader reopens the group if the import does not commit in time.
	CutoverClosing CutoverPhase = "closing"
	// CutoverClosed commits the cutover: the master refuses writes, and the target has them all. With MoveProxies, the
	// same transaction gives the target the group's proxy addresses.
	CutoverClosed CutoverPhase = "closed"
	// CutoverReopening takes the addresses back. The group stays closed until no proxy serves them from the target.
	CutoverReopening CutoverPhase = "reopening"
	// CutoverReopened makes agents remove the closure. A goal without a cutover does not, because it may come from an
	// older coordinator.
	CutoverReopened CutoverPhase = "reopened"
)

// Closes reports whether servers start closed in phase p.
func (p CutoverPhase) Closes() bool { return p != "" && p != CutoverReopened }

// Cutover is the latest cutover from a group to another group of its fleet. Only the leader writes it.
type Cutover struct {
	// ID is that of the operation that began it.
	ID    string       `json:"id"`
	Phase CutoverPhase `json:"phase"`
	// From and To name the old group and the target.
	From   string `json:"from"`
	FromID string `json:"from_id"`
	To     string `json:"to"`
	ToID   string `json:"to_id"`
	// MoveProxies is set if the target inherits the old group's proxy addresses.
	MoveProxies bool `json:"move_proxies,omitempty"`
}

// InheritedAddress identifies a former group whose proxy ports, sockets and DNS names another group now serves. It
// outlives the former group, and takes precedence over that group's own route.
type InheritedAddress struct {
	Group   string `json:"group"`
	GroupID string `json:"group_id"`
	// Service and Port are those of the former group's route.
	Service string `json:"service"`
	Port    int    `json:"port"`
}

// ServedAddresses returns the inherited addresses that g serves: none while it has passed them on in its own cutover.
func (g Group) ServedAddresses() []InheritedAddress {
	if g.Cutover.MoveProxies && g.Cutover.Phase == CutoverClosed {
		return nil
	}
	return g.Inherited
}

// Inherits reports whether the proxy serves the addresses of a former group from the group named target.
func (r *ProxyReport) Inherits(target, formerID string) bool {
	return slices.ContainsFunc(r.Groups, func(g ProxyGroup) bool {
		return g.Group == target && slices.Contains(g.Inherited, formerID)
	})
}
