package consul

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/consul/api"
)

// Environment holds the connection settings from Consul's environment variables, except address and
// token. The daemons do not inherit them.
type Environment struct {
	// TLS has absolute paths.
	TLS
	// Auth is user:password.
	Auth string
}

// Variables returns the names that ReadEnvironment reads.
func Variables() []string {
	return []string{api.HTTPAuthEnvName, api.HTTPCAFile, api.HTTPClientCert, api.HTTPClientKey, api.HTTPTLSServerName}
}

// ReadEnvironment reads the settings of this process.
func ReadEnvironment() (Environment, error) {
	e := Environment{Auth: os.Getenv(api.HTTPAuthEnvName), TLS: TLS{
		CAFile: os.Getenv(api.HTTPCAFile), CertFile: os.Getenv(api.HTTPClientCert), KeyFile: os.Getenv(api.HTTPClientKey),
		ServerName: os.Getenv(api.HTTPTLSServerName),
	}}
	for _, path := range []*string{&e.CAFile, &e.CertFile, &e.KeyFile} {
		if *path == "" {
			continue
		}
		abs, err := filepath.Abs(*path)
		if err != nil {
			return Environment{}, err
		}
		*path = abs
	}
	return e, nil
}

// ForgetEnvironment unsets the variables that affect Consul connections, so that this process
// connects as a daemon would. Call it before the first request, since Go caches some of them.
func ForgetEnvironment() error {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		switch strings.ToUpper(name) {
		case "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR":
		default:
			if !strings.HasPrefix(name, "CONSUL_") {
				continue
			}
		}
		if err := os.Unsetenv(name); err != nil {
			return err
		}
	}
	return nil
}
