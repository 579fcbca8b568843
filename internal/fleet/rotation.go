package fleet

import "slices"

// The kinds of request that change secrets.
const (
	// OperationRotate changes a group password, accepting both old and new in between.
	OperationRotate OperationKind = "rotate-password"
	// OperationRekey re-encrypts all secrets for a new key.
	OperationRekey OperationKind = "rotate-key"
	// OperationNodeKeys encrypts secrets for some nodes' own keys, before those keys are
	// installed.
	OperationNodeKeys OperationKind = "machine-keys"
)

// The phases of OperationRotate.
const (
	// OperationAccepting makes the instances accept both passwords.
	OperationAccepting OperationPhase = "accepting"
	// OperationSwitching makes the instances use the new password with each other.
	OperationSwitching OperationPhase = "switching"
	// OperationGrace waits for clients to switch.
	OperationGrace OperationPhase = "grace"
	// OperationClosing removes the second password.
	OperationClosing OperationPhase = "closing"
	// OperationWatching reports clients that fail to log in.
	OperationWatching OperationPhase = "watching"
)

// Rotation holds the parameters of a rotation. Without Sealed, Back or Recipient, it completes an
// earlier rotation.
type Rotation struct {
	// Sealed is the encrypted new password, until the group's secret has it.
	Sealed string `json:"sealed,omitempty" view:"never"`
	// User is the user of an OperationRotateUser.
	User string `json:"user,omitempty" view:"own"`
	// Back rolls back to the previous password.
	Back bool `json:"back,omitempty" view:"always"`
	// Grace is how long clients have to switch.
	Grace Duration `json:"grace,omitempty" view:"always"`
	// Without lists nodes to skip while they are offline.
	Without []string `json:"without,omitempty" view:"always"`
	// Recipient is the public key that OperationRekey encrypts for.
	Recipient string `json:"recipient,omitempty" view:"always"`
	// KeyNodes are the nodes of OperationNodeKeys.
	KeyNodes []string `json:"machines,omitempty" view:"always"`
}

// Rotates reports whether op changes only secrets, and so can run alongside other operations.
func (op Operation) Rotates() bool {
	if op.Kind == OperationCertify || op.Kind == OperationNewIssuer || op.Kind == OperationNodeKeys {
		return true
	}
	return op.Kind == OperationRotate || op.Kind == OperationRekey || op.Kind == OperationUsers || op.Kind == OperationRotateUser
}

// Rotates reports whether an unfinished rotation includes the group.
func (st State) Rotates(group string) bool {
	return slices.ContainsFunc(OpenOperations(st, group), Operation.Rotates)
}

// Second returns the other encrypted password that is valid during a rotation, or "".
func (s Secret) Second() string { return s.Next + s.Former }

// Kind returns the operation kind that rotates r's password.
func (r Rotation) Kind() OperationKind {
	if r.User != "" {
		return OperationRotateUser
	}
	return OperationRotate
}

// Whose describes the password's owner, for messages.
func (r Rotation) Whose(group string) string {
	if r.User != "" {
		return "user " + r.User + " of group " + group
	}
	return "group " + group
}

// Args returns the command-line arguments that select the password.
func (r Rotation) Args(group string) string {
	if r.User != "" {
		return group + " --user " + r.User
	}
	return group
}
