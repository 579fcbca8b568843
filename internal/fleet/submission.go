package fleet

// Inbox is an inbox in Consul for users who may not write operations directly. Write access to it
// proves the submitter's role. The zero value is the fleet operators' inbox.
type Inbox struct {
	// Group is the group that submissions apply to. Admin selects the inbox of its admins instead
	// of its operators.
	Group string
	Admin bool
}

// Submission is a submission for the coordinator to write what the submitter's token cannot. The
// coordinator accepts only what the Inbox allows and replaces the Submission with a Receipt.
type Submission struct {
	Format int `json:"format"`
	// Term is the leader's session. A later leader drops the submission, since the submitter has
	// stopped waiting.
	Term string `json:"term"`
	By   string `json:"by"`
	// Request is an operation to create, with Settings if it changes a group's settings. Hold
	// applies to an existing operation.
	Request  *Operation         `json:"request,omitempty"`
	Settings *SubmittedSettings `json:"settings,omitempty"`
	Hold     *Hold              `json:"hold,omitempty"`
	// Audit is the command's self-reported audit entry.
	Audit *Audit `json:"audit,omitempty"`
}

// SubmittedSettings holds a group's spec as the submitter read it and as it should become.
type SubmittedSettings struct {
	Was  GroupSpec `json:"was"`
	Next GroupSpec `json:"next"`
}

// Hold pauses or resumes an operation, or aborts a restart. A leader of an older release takes Abort for a pause.
type Hold struct {
	ID        string `json:"id"`
	Resume    bool   `json:"resume,omitempty"`
	Abort     bool   `json:"abort,omitempty"`
	SkipGates []Gate `json:"skip_gates,omitempty"`
}

// Receipt is the result of a Submission. The submitter deletes it.
type Receipt struct {
	Format int `json:"format"`
	// Refused is the reason for a rejection. Otherwise Request and Audit are the IDs of the
	// operation and its audit log entry.
	Refused string `json:"refused,omitempty"`
	Request string `json:"operation,omitempty"`
	Audit   string `json:"entry,omitempty"`
}
