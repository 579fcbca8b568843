package consul

import (
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// basicAuth overrides the environment's HTTP credentials. Errors never include the file's content.
func (o Options) basicAuth(cfg *api.Config) error {
	text, source := o.Auth, "the user and password for Consul"
	if o.AuthFile != "" {
		read, err := textfile.Read(o.AuthFile)
		if err != nil {
			return fmt.Errorf("reading the user and password for Consul: %w", err)
		}
		text, source = strings.TrimRight(string(read), "\r\n"), o.AuthFile
	}
	if text == "" && o.AuthFile == "" {
		return nil
	}
	user, password, found := strings.Cut(text, ":")
	if !found || user == "" || strings.ContainsAny(text, "\r\n") {
		return fmt.Errorf("%s: expected one line, user:password", source)
	}
	cfg.HttpAuth = &api.HttpBasicAuth{Username: user, Password: password}
	return nil
}
