package specfile

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// checks collects the validation errors of a settings file.
type checks []fleet.Problem

func (ch *checks) addf(path, format string, args ...any) {
	*ch = append(*ch, fleet.Problem{Path: path, Message: fmt.Sprintf(format, args...)})
}

func (ch *checks) name(path, what, name string) {
	const rule = "1 to 63 lower-case letters, digits and hyphens, with no hyphen at either end"
	switch {
	case name == "":
		ch.addf(path, "missing: the name of %s; use %s", what, rule)
	case !fleet.ValidName(name):
		ch.addf(path, "%q is not a valid name; use %s", name, rule)
	}
}

// address requires a single IP address that peers can connect to (hazard S11).
func (ch *checks) address(path, address string) {
	if address == "" {
		ch.addf(path, "missing: the IP address at which other nodes reach this one")
		return
	}
	ip, err := netip.ParseAddr(address)
	switch {
	case err != nil:
		ch.addf(path, "%q is not an IP address; use the address at which other nodes reach this one, as in \"10.0.0.11\" (for a host name, "+
			"use announce_hostname)", address)
	case ip.IsUnspecified() || ip.IsMulticast() || ip.Zone() != "":
		ch.addf(path, "%s is announced to other nodes, which cannot connect to it; use the node's own address, as in \"10.0.0.11\"", address)
	}
}

// binds rejects listen addresses that would keep a server from starting. The list need not include
// the announced address, which may be behind a tunnel or NAT.
func (ch *checks) binds(path string, addresses []string) {
	if addresses != nil && len(addresses) == 0 {
		ch.addf(path, "the list is empty, so nothing could connect; list addresses, or remove this line to listen on address")
	}
	for i, a := range addresses {
		ip, err := netip.ParseAddr(a)
		if err != nil {
			ch.addf(element(path, i), "%q is not an IP address to listen on", a)
		} else if all := everyAddress(ip); a != all && slices.Contains(addresses, all) {
			ch.addf(element(path, i), "%s already includes %s, and a server cannot listen on an address twice; keep one of them", all, a)
		}
	}
}

// everyAddress returns the wildcard address of ip's family.
func everyAddress(ip netip.Addr) string {
	if ip.Is4() {
		return netip.IPv4Unspecified().String()
	}
	return netip.IPv6Unspecified().String()
}

func (ch *checks) listen(path, hostport string) {
	if hostport != "" && !isHostPort(hostport) {
		ch.addf(path, "%q is not host:port, as in \"10.0.0.11:%d\"", hostport, fleet.AgentPort)
	}
}

func isHostPort(s string) bool {
	host, port, err := net.SplitHostPort(s)
	if err != nil || host == "" {
		return false
	}
	n, err := strconv.Atoi(port)
	return err == nil && n >= 1 && n <= 65535
}

// hostnamePattern matches an RFC 1123 hostname, in the characters that Redis accepts.
var hostnamePattern = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?)*$`)

func (ch *checks) hostname(path, name string) {
	if name != "" && (len(name) > 253 || !hostnamePattern.MatchString(name)) {
		ch.addf(path, "%q is not a valid host name", name)
	}
}

func (ch *checks) consul(path string, c ConsulConfig) {
	switch address, err := consul.Address(c.Address); {
	case err != nil:
		ch.addf(path+".address", "%s", err)
	case !strings.Contains(address, "://") && !isHostPort(address):
		ch.addf(path+".address", "%q is not a valid Consul address; use host:port, as in %q, or a URL that begins with http://, https:// or unix://",
			c.Address, defaultConsul)
	}
	ch.secretFile(path+".token_file", c.TokenFile)
	ch.secretFile(path+".auth_file", c.AuthFile)
	for _, f := range []struct{ key, file string }{{"ca_file", c.CAFile}, {"cert_file", c.CertFile}, {"key_file", c.KeyFile}} {
		ch.file(path+"."+f.key, f.file)
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		ch.addf(path+".cert_file", "a client certificate needs both cert_file and key_file")
	}
}

// file requires an optional path to name a regular file.
func (ch *checks) file(path, file string) {
	if file == "" || !ch.absolute(path, file) {
		return
	}
	if info, err := os.Stat(file); err != nil {
		ch.addf(path, "the file cannot be used: %s", statErrorText(err))
	} else if !info.Mode().IsRegular() {
		ch.addf(path, "%s is not a regular file", file)
	}
}

// secretFile is like file, but also rejects world-accessible files (promise secrets-stay-secret).
func (ch *checks) secretFile(path, file string) {
	if file == "" {
		return
	}
	if !filepath.IsAbs(file) { // omit the value: it may be the secret itself
		ch.addf(path, "expected the absolute path of a file that contains the secret, not the secret itself")
		return
	}
	info, err := os.Stat(file)
	switch {
	case err != nil:
		ch.addf(path, "the file cannot be used: %s", statErrorText(err))
	case !info.Mode().IsRegular():
		ch.addf(path, "%s is not a regular file", file)
	case info.Mode().Perm()&0o007 != 0:
		ch.addf(path, "%s can be read by every user (mode %04o); run: chmod o-rwx %s",
			file, info.Mode().Perm(), escape.Shell(file))
	}
}

func (ch *checks) directory(path, dir string) {
	if dir == "" || !ch.absolute(path, dir) {
		return
	}
	if info, err := os.Stat(dir); err != nil {
		ch.addf(path, "the directory cannot be used: %s", statErrorText(err))
	} else if !info.IsDir() {
		ch.addf(path, "%s is not a directory", dir)
	}
}

func (ch *checks) program(path, file string) {
	if file == "" || !ch.absolute(path, file) {
		return
	}
	if info, err := os.Stat(file); err != nil {
		ch.addf(path, "the binary cannot be used: %s; remove this line to search PATH", statErrorText(err))
	} else if !info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0 {
		ch.addf(path, "%s is not an executable file", file)
	}
}

// statErrorText returns the text of an os.Stat error without the system call's name.
func statErrorText(err error) string {
	return strings.TrimPrefix(err.Error(), "stat ")
}

func (ch *checks) absolute(path, file string) bool {
	if filepath.IsAbs(file) {
		return true
	}
	ch.addf(path, "%q is relative, so it would depend on the working directory; use an absolute path", file)
	return false
}

// userPattern matches names that useradd(8) accepts and that need no escaping in a unit file.
var userPattern = regexp.MustCompile(`^[a-z_][a-z0-9_-]{0,30}$`)

func (ch *checks) user(path, name string) {
	switch {
	case !userPattern.MatchString(name):
		ch.addf(path, "%q is not a valid system user name", name)
	case name == "root":
		ch.addf(path, "the engine must not run as root; use a dedicated user such as %q, which the package creates", defaultUser)
	}
}

func (ch *checks) logging(level, format string) {
	ch.oneOf("log_level", level, []string{"debug", "info", "warn", "error"})
	ch.oneOf("log_format", format, []string{"text", "json"})
}

func (ch *checks) oneOf(path, word string, known []string) {
	if slices.Contains(known, word) {
		return
	}
	hint := ""
	if near, ok := text.Nearest(word, known); ok {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	ch.addf(path, `unknown value %q; use "%s"%s`, word, strings.Join(known, `", "`), hint)
}
