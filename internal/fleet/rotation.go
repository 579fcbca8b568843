package fleet

import "slices"

// The kinds of request that change secrets.
const (
	// RequestRotate changes a group password, accepting both old and new in between.
	RequestRotate RequestKind = "rotate-password"
	// RequestRekey re-encrypts all secrets for a new key.
	RequestRekey RequestKind = "rotate-key"
	// RequestMachineKeys encrypts secrets for some nodes' own keys, before those keys are
	// installed.
	RequestMachineKeys RequestKind = "machine-keys"
)

// The phases of RequestRotate.
const (
	// RequestAccepting makes the instances accept both passwords.
	RequestAccepting RequestPhase = "accepting"
	// RequestSwitching makes the instances use the new password with each other.
	RequestSwitching RequestPhase = "switching"
	// RequestGrace waits for clients to switch.
	RequestGrace RequestPhase = "grace"
	// RequestClosing removes the second password.
	RequestClosing RequestPhase = "closing"
	// RequestWatching reports clients that fail to log in.
	RequestWatching RequestPhase = "watching"
)

// Rotation holds the parameters of a rotation. Without Sealed, Back or Recipient, it completes an
// earlier rotation.
type Rotation struct {
	// Sealed is the encrypted new password, until the group's secret has it.
	Sealed string `json:"sealed,omitempty"`
	// User is the user of a RequestRotateUser.
	User string `json:"user,omitempty"`
	// Back rolls back to the previous password.
	Back bool `json:"back,omitempty"`
	// Grace is how long clients have to switch.
	Grace Duration `json:"grace,omitempty"`
	// Without lists nodes to skip while they are offline.
	Without []string `json:"without,omitempty"`
	// Recipient is the public key that RequestRekey encrypts for.
	Recipient string `json:"recipient,omitempty"`
	// Machines are the nodes of RequestMachineKeys.
	Machines []string `json:"machines,omitempty"`
}

// Rotates reports whether r changes only secrets, and so can run alongside other operations.
func (r Request) Rotates() bool {
	if r.Kind == RequestCertify || r.Kind == RequestNewIssuer || r.Kind == RequestMachineKeys {
		return true
	}
	return r.Kind == RequestRotate || r.Kind == RequestRekey || r.Kind == RequestUsers || r.Kind == RequestRotateUser
}

// Rotates reports whether an unfinished rotation includes the group.
func (w World) Rotates(group string) bool {
	for _, r := range w.Requests {
		if r.Rotates() && r.Phase != RequestDone && slices.Contains(r.Groups, group) {
			return true
		}
	}
	return false
}

// Second returns the other encrypted password that is valid during a rotation, or "".
func (s Secret) Second() string { return s.Next + s.Former }

// Kind returns the operation kind that rotates r's password.
func (r Rotation) Kind() RequestKind {
	if r.User != "" {
		return RequestRotateUser
	}
	return RequestRotate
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
