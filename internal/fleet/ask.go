package fleet

// Desk is a place in Consul where those leave asks who may write no request. That one could be written
// there proves the role of who asks. The zero value is that of the fleet's operators.
type Desk struct {
	// Group is the one that its asks are about. Admin: it is that of the group's admins, and not of its operators.
	Group string
	Admin bool
}

// Ask is how somebody has the coordinator write what their own token may not. The coordinator takes of it
// what its desk allows, and puts an Answer in its place.
type Ask struct {
	Format int `json:"format"`
	// Term is the session of the coordinator that leads. A later one drops the ask: who made it has
	// stopped waiting by then.
	Term string `json:"term"`
	By   string `json:"by"`
	// From, To, Force and Within are the Node, To, Force and Within of a planned failover. They are all that the
	// release before the roles knows, which drops an ask without From.
	From   string   `json:"from"`
	To     string   `json:"to,omitempty"`
	Force  []string `json:"force,omitempty"`
	Within Duration `json:"within,omitempty"`
	// Request is an operation that is to be made, with Settings where it brings those to a group. Hold is about one that is there.
	Request  *Request       `json:"request,omitempty"`
	Settings *AskedSettings `json:"settings,omitempty"`
	Hold     *Hold          `json:"hold,omitempty"`
	// Audit is what the verb says of itself.
	Audit *Audit `json:"audit,omitempty"`
}

// AskedSettings are a group as it is to be, and as who asks has seen it in the spec.
type AskedSettings struct {
	Was  GroupSpec `json:"was"`
	Next GroupSpec `json:"next"`
}

// Hold pauses an operation, or resumes it.
type Hold struct {
	ID        string `json:"id"`
	Resume    bool   `json:"resume,omitempty"`
	SkipGates []Gate `json:"skip_gates,omitempty"`
}

// Answer is what became of an ask. Who asked removes it.
type Answer struct {
	Format int `json:"format"`
	// Refused says why nothing was written. Else Request is the id of the operation, and Audit that of the entry in the audit log.
	Refused string `json:"refused,omitempty"`
	Request string `json:"operation,omitempty"`
	Audit   string `json:"entry,omitempty"`
}
