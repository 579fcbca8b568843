package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// adoptedUsers returns the users of a group that is being adopted, with the password hashes that its agents report.
func adoptedUsers(state fleet.State, g fleet.GroupSpec) ([]fleet.User, error) {
	marks, adopted := state.Spec.Adopt[g.Name]
	if !adopted {
		return nil, nil
	}
	f := adopt.Again(state, g, marks)
	if len(f.Refused) > 0 { // without the hashes, the users would get new passwords
		return nil, errors.New(strings.Join(f.Refused, "; "))
	}
	return f.Users, nil
}

// adoptedTLS returns the TLS settings of a group that is being adopted, with the client certificate, or nil.
func adoptedTLS(state fleet.State, group string) *fleet.TLSAdoption {
	marked := state.Spec.Adopt[group].TLS
	if marked == nil {
		return nil
	}
	from := *marked
	for _, op := range operation.Open(state) {
		if op.Kind == fleet.OperationAdopt && slices.Contains(op.Groups, group) {
			from.Client = op.Certify.Client
		}
	}
	return &from
}

// adoptedSentinelPassword returns the separate sentinel password of a group that is being adopted, encrypted with the
// current key, or "" if it has none.
func (t *term) adoptedSentinelPassword(state fleet.State, group string) (string, error) {
	if !state.Spec.Adopt[group].SentinelPassword {
		return "", nil
	}
	for _, op := range operation.Open(state) {
		if op.Kind == fleet.OperationAdopt && slices.Contains(op.Groups, group) && op.Rotation.Sealed != "" {
			return t.keyOf(state).Reencrypt(op.Rotation.Sealed)
		}
	}
	return "", errors.New("the adoption's operation is missing")
}

// whyCannotDecrypt returns why this coordinator cannot create the secret of a group that is being adopted, or "".
func (t *term) whyCannotDecrypt(state fleet.State, g fleet.GroupSpec) string {
	var err error
	switch from := adoptedTLS(state, g.Name); {
	case from == nil:
	case from.Client.Chain != "":
		_, err = pki.DecryptAuthority(t.key, from.Client)
	case from.AuthClients == "yes":
		return "the adoption's operation, which has the client certificate, is missing; " +
			"run redfleet group remove " + g.Name + ", and adopt the group again"
	}
	users, _ := adoptedUsers(state, g) // the plan waits while the group is refused
	for i := 0; err == nil && i < len(users); i++ {
		_, err = t.key.Decrypt(users[i].Sealed, "another key")
	}
	if err == nil {
		return ""
	}
	return fmt.Sprintf("its users or client certificate cannot be decrypted (%v); give the agents and coordinators the same fleet key, "+
		"or abort the adoption and repeat it", err)
}
