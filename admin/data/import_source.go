package data

import (
	"crypto/tls"
	"fmt"
	"io/fs"
	"net"
	"os"
	"regexp"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/importer"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// dataFileName matches the endings of data files and archives, also of copies such as dump.rdb.1. It does not match
// a host such as cache.rdb.example.com.
var dataFileName = regexp.MustCompile(`(?i)\.((rdb|aof)([-_][^.]*|\.[0-9][^a-z]*|\.(old|orig|tmp|backup))?|` +
	`manifest|dump|bak|gz|tgz|zst|zstd|tzst|tar|zip|bz2|xz|lz4|7z)$`)

// canBeHost reports whether the name of a directory could as well mean a host, as redis does next to a compose file.
func canBeHost(name string) bool {
	return name != rdb.DefaultNames().AOFDir && !strings.ContainsAny(name, `:*?[\ `)
}

// namesAFile decides whether --from is a path, without looking it up as a host.
func (r ImportRequest) namesAFile(from string) (bool, error) {
	if from == "" || strings.Contains(from, "://") {
		return false, nil
	}
	info, err := os.Stat(textfile.Path(from))
	exists := err == nil
	host, rest, hasSlash := strings.Cut(strings.TrimSpace(from), "/")
	suggestsHost := r.CutOver || r.PasswordFile != "" || exists && info.IsDir() && canBeHost(from)
	switch {
	case exists && info.Mode()&fs.ModeSocket != 0:
		return false, admin.Usagef("--from: %s is a unix socket; give a TCP address, as in redis://HOST:PORT", from)
	case from == "-", strings.IndexAny(from, "/.~") == 0, dataFileName.MatchString(strings.TrimSpace(from)):
		return true, nil
	case !exists && strings.ContainsAny(host, ":@"), net.ParseIP(host) != nil:
		return false, nil
	case exists && !hasSlash && suggestsHost:
		return false, admin.Usagef("--from %s can be a file or a host; write ./%[1]s or redis://%[1]s", from)
	case exists || strings.ContainsAny(host, `*?[\ `): // no host name has these
		return true, nil
	case !hasSlash:
		return false, nil
	}
	// HOST/MASTER-NAME, HOST/0, or DIRECTORY/FILE.
	_, err = os.Stat(host)
	return err == nil || !strings.Contains(host, ".") && host != "localhost" && rest != "0", nil
}

func (r ImportRequest) source() (from importer.From, err error) {
	if r.From == "" {
		return from, nil
	}
	if from, err = importer.ParseFrom(r.From); err != nil {
		return from, admin.Usagef("--from: %w", err)
	}
	if r.PasswordFile != "" {
		text, err := secret.ReadPrivate(r.PasswordFile) // an external password need not follow redfleet's rules
		if err != nil {
			return from, fmt.Errorf("--password-file: %w", err)
		}
		from.Password = strings.TrimRight(string(text), "\r\n")
	}
	return from, r.configureTLS(from.TLS)
}

// configureTLS applies the TLS flags. config is nil for a source without TLS.
func (r ImportRequest) configureTLS(config *tls.Config) (err error) {
	switch {
	case config == nil && r.CAFile+r.ClientCert+r.ClientKey+r.ServerName != "":
		return admin.Usagef("--ca-file, --client-cert, --client-key and --server-name need TLS; write --from with rediss://")
	case config == nil:
		return nil
	case r.ClientKey != "" && r.ClientCert == "":
		return admin.Usagef("--client-key needs --client-cert")
	}
	config.ServerName = strings.TrimSpace(r.ServerName)
	if r.CAFile != "" {
		if config.RootCAs, err = importer.ReadCA(r.CAFile); err != nil {
			return fmt.Errorf("--ca-file: %w", err)
		}
	}
	if r.ClientCert != "" {
		pair, err := importer.ReadClientCertificate(r.ClientCert, r.ClientKey)
		if err != nil {
			return fmt.Errorf("cannot load the client certificate: %w", err)
		}
		// Send it even if the server lists other CAs, so that its reply names the problem.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return nil
}
