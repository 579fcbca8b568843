package fleet

import "slices"

// The kinds of request that change secrets.
const (
	// RequestRotate gives one group another password, with two valid ones in between.
	RequestRotate RequestKind = "rotate-password"
	// RequestRekey seals all secrets for another key.
	RequestRekey RequestKind = "rotate-key"
	// RequestMachineKeys seals the secrets of some nodes for their own keys, before they have these.
	RequestMachineKeys RequestKind = "machine-keys"
)

// The phases of RequestRotate.
const (
	// RequestAccepting: the instances come to accept the new password beside the old one.
	RequestAccepting RequestPhase = "accepting"
	// RequestSwitching: they come to show it to each other.
	RequestSwitching RequestPhase = "switching"
	// RequestGrace: clients move to it.
	RequestGrace RequestPhase = "grace"
	// RequestClosing: the other one is taken away.
	RequestClosing RequestPhase = "closing"
	// RequestWatching: who fails to log in now is named.
	RequestWatching RequestPhase = "watching"
)

// Rotation is how a rotation was asked for. One with neither Sealed nor Back nor Recipient
// brings an earlier one to its end.
type Rotation struct {
	// Sealed is the new password, until the group's secret has it.
	Sealed string `json:"sealed,omitempty"`
	// User is whose it is, in a RequestRotateUser.
	User string `json:"user,omitempty"`
	// Back: the password from before the rotation is to be the group's again.
	Back bool `json:"back,omitempty"`
	// Grace is how long clients have to move.
	Grace Duration `json:"grace,omitempty"`
	// Without are nodes that are not waited for while they are away.
	Without []string `json:"without,omitempty"`
	// Recipient is the public half of the key that RequestRekey seals for.
	Recipient string `json:"recipient,omitempty"`
	// Machines are the nodes of RequestMachineKeys.
	Machines []string `json:"machines,omitempty"`
}

// Rotates: it changes secrets and nothing else, so that it goes on beside all other operations.
func (r Request) Rotates() bool {
	if r.Kind == RequestCertify || r.Kind == RequestNewIssuer || r.Kind == RequestMachineKeys {
		return true
	}
	return r.Kind == RequestRotate || r.Kind == RequestRekey || r.Kind == RequestUsers || r.Kind == RequestRotateUser
}

// Rotates: a rotation that is not done has the group.
func (w World) Rotates(group string) bool {
	for _, r := range w.Requests {
		if r.Rotates() && r.Phase != RequestDone && slices.Contains(r.Groups, group) {
			return true
		}
	}
	return false
}

// Second is the other password that is valid during a rotation, sealed; empty where there is one only.
func (s Secret) Second() string { return s.Next + s.Former }

// Kind is that of the request for one password.
func (r Rotation) Kind() RequestKind {
	if r.User != "" {
		return RequestRotateUser
	}
	return RequestRotate
}

// Whose words the owner of that password.
func (r Rotation) Whose(group string) string {
	if r.User != "" {
		return "user " + r.User + " of group " + group
	}
	return "group " + group
}

// Args name that password to a verb.
func (r Rotation) Args(group string) string {
	if r.User != "" {
		return group + " --user " + r.User
	}
	return group
}
