package fleet

import "slices"

// UnmanagedUser is an ACL user of an unmanaged instance, other than default.
type UnmanagedUser struct {
	UserSpec
	// Digests identify the hashes of its passwords, in order. Sealed holds the hashes, encrypted with the fleet key.
	Digests []string `json:"digests,omitempty"`
	Sealed  string   `json:"sealed"`
}

// SameRules reports whether two users from ACL LIST have the same rules. Redis 7.0 lists commands in an order that
// differs between processes.
func SameRules(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// NoCommands is the command rule of an adopted user that exists only on the sentinels.
const NoCommands = "-@all"

// CertificateFiles are the paths of an instance's certificate chain and private key.
type CertificateFiles struct {
	Chain string `json:"chain"`
	Key   string `json:"key"`
}

// PeerTrust is how the instances of an unmanaged group verify their peers.
type PeerTrust struct {
	// CA is the content of tls-ca-cert-file.
	CA string `json:"ca"`
	// AuthClients is the value of tls-auth-clients.
	AuthClients string `json:"auth_clients"`
}

// UnmanagedTLS describes an unmanaged instance that accepts only TLS.
type UnmanagedTLS struct {
	PeerTrust
	Files CertificateFiles `json:"files"`
	// Names lists the host names and addresses in its certificate.
	Names []string `json:"names,omitempty"`
}

// TLSAdoption is what the secret of an adopted TLS group is created from.
type TLSAdoption struct {
	PeerTrust
	// Client is the operator's client certificate with its encrypted key, if the instances require one. It is stored in
	// the operation (Certify.Client), because the spec is kept permanently and copied into its history.
	Client Authority `json:"-"`
}

// AdoptedCA is the name under which a group lists the CA that it was adopted with among its client certificates, so
// that it is shown, monitored and revoked like them.
const AdoptedCA = OwnPrefix + "-adopted-ca"

// AdoptedTLS holds the TLS settings that a group keeps from before its adoption.
type AdoptedTLS struct {
	// Supplied is set while the instances present the operator's certificates. The first issuer rotation clears it.
	Supplied bool `json:"supplied,omitempty"`
	// Client is the certificate that redfleet presents in the meantime, because instances under their old units trust
	// only the adopted CA. It includes the key, and is encrypted with the issuer's key.
	Client string `json:"client,omitempty"`
	// AuthClients is the value of tls-auth-clients. Revoking AdoptedCA sets it to yes.
	AuthClients string `json:"auth_clients,omitempty"`
}

// Unmoved reports whether an adopted instance on a node of g is still under its old unit. a may be nil.
func (a *Adoption) Unmoved(g GroupSpec) bool {
	return a != nil && slices.ContainsFunc(a.Instances, func(i AdoptedInstance) bool {
		return !i.From.Moved && slices.Contains(slices.Concat(g.Nodes, g.Sentinel.Nodes), i.Node)
	})
}
