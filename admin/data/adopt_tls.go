package data

import (
	"cmp"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// readClient reads the client certificate and its key, if given. The files may be a server's, with any mode.
func (a *adopter) readClient() error {
	if a.ClientCert == "" {
		return nil
	}
	read := a.Session.Files
	if read == nil {
		read = textfile.Read
	}
	chain, errChain := read(a.ClientCert)
	key, errKey := read(cmp.Or(a.ClientKey, a.ClientCert))
	if err := cmp.Or(errChain, errKey); err != nil {
		return fmt.Errorf("cannot read the client certificate: %w", err)
	}
	a.clientChain, a.clientKey = string(chain), string(key)
	return nil
}

// addClient adds the encrypted client certificate to a group whose instances require one, or refuses the group.
func (a *adopter) addClient(f *adopt.Finding) {
	const missing = "the instances require client certificates; pass one from their CA, such as a server's, with --client-cert and --client-key"
	switch with := f.Adoption.TLS; {
	case with == nil || with.AuthClients != "yes":
	case a.ClientCert == "" && a.DryRun:
		f.Warnings = append(f.Warnings, missing)
	case a.ClientCert == "":
		f.Refused = append(f.Refused, missing)
	default:
		var err error
		if with.Client, err = pki.EncryptClient(a.key, with.PeerTrust, a.clientChain, a.clientKey, time.Now()); err != nil {
			f.Refused = append(f.Refused, fmt.Sprintf("--client-cert %s: %v", a.ClientCert, err))
		}
	}
}
