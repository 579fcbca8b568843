package pki

import (
	"cmp"
	"time"
)

// ClientFiles is what another program needs to connect to a group, in PEM.
type ClientFiles struct{ CA, Certificate, Key string }

// sessionLife is the lifetime of ClientFiles. Servers check it only during a handshake, so it limits reconnections.
const sessionLife = 12 * time.Hour

// ClientFiles issues a short-lived certificate. user is empty unless an ACL user logs in with its certificate.
func (i *Issuer) ClientFiles(user string, now time.Time) (*ClientFiles, error) {
	o := i.now.Load()
	made, err := o.issueLeaf(cmp.Or(user, "redfleet program"), nil, min(sessionLife, o.record.Life.Std()), now)
	if err != nil {
		return nil, err
	}
	key, err := keyPEM(made.PrivateKey)
	return &ClientFiles{CA: PEM(o.issuers...), Certificate: PEM(made.Leaf), Key: key}, err
}
