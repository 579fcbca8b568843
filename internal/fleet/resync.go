package fleet

// OperationResync makes one replica set its data files aside and sync in full.
const OperationResync OperationKind = "resync-replica"

// Resync holds the parameters of an OperationResync. The replica runs on the operation's Node.
type Resync struct {
	Replica Addr `json:"replica"`
	// Master is the server whose data the operator chose. The operation ends if another one has become master.
	Master Addr `json:"master"`
}

// ResyncStart records a server's start for the goal's Resync.
type ResyncStart struct {
	// Request is the ID of the operation.
	Request string `json:"request"`
	// NoMaster is set if the server loaded its files after all, because no master responded.
	NoMaster bool `json:"no_master,omitempty"`
}
