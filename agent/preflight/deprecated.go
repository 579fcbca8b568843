package preflight

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/dcs/consul"
)

// tokenFileReader creates the client for the deprecated Options.TokenFile.
func (in *Input) tokenFileReader(o Options) (*consul.Client, error) {
	access := in.Config.Consul.Options()
	access.Address, access.TokenFile = cmp.Or(o.ConsulAddress, access.Address), o.TokenFile
	return consul.New(access)
}
