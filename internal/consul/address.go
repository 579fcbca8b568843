package consul

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Address normalizes a Consul address to host:port or an http, https or unix URL. It keeps a path,
// for reverse proxies. It rejects invalid addresses, because a "not found" from the wrong URL would
// look like an empty fleet.
func Address(text string) (string, error) {
	text = strings.TrimSpace(text)
	scheme, rest, found := strings.Cut(text, "://")
	if !found {
		scheme, rest = "", text
	}
	switch scheme = strings.ToLower(scheme); scheme {
	case "", "http", "https":
	case "unix":
		if !strings.HasPrefix(rest, "/") {
			return "", fmt.Errorf("%q names no socket; write it as in unix:///run/consul.sock", text)
		}
		return scheme + "://" + rest, nil
	default:
		return "", fmt.Errorf("%q: Consul is not reached by %s; write host:port, or a URL that begins with http://, https:// or unix://", text, scheme)
	}
	if strings.Contains(rest, "@") { // do not echo a possible password
		return "", errors.New("a user or password has no place in the address of Consul; put an ACL token into token_file, or --token-file of a command; user and password into auth_file, or CONSUL_HTTP_AUTH")
	}
	if strings.Contains(rest, "?") { // do not echo a possible token
		return "", errors.New("a question mark has no place in the address of Consul; write host:port, and put an ACL token into token_file, or --token-file of a command")
	}
	if meant := withSlashes(text); !found && meant != "" {
		return "", fmt.Errorf("%q lacks slashes after its scheme; write %s", text, meant)
	}
	u, err := url.Parse("http://" + rest)
	switch {
	case strings.Contains(rest, ","):
		return "", fmt.Errorf("%q names several; redfleet speaks to one Consul agent, which knows the others: write one of them", text)
	case err != nil && strings.Count(rest, ":") > 1 && !strings.Contains(rest, "["):
		return "", fmt.Errorf("%q: an IPv6 address stands in brackets before its port, as in [::1]:8500", text)
	case err == nil && !isPort(u.Port()):
		return "", fmt.Errorf("%q: a port is from 1 to 65535; Consul's own is 8500", text)
	case err != nil || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "":
		return "", fmt.Errorf("%q is no address of Consul; write host:port, as in 127.0.0.1:8500, or a URL that begins with http://, https:// or unix://", text)
	}
	path := strings.TrimRight(u.EscapedPath(), "/")
	if first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/"); first == "ui" || first == "v1" {
		return "", fmt.Errorf("%q is a page of Consul; its address is %q", text, schemed(scheme, hostPort(u)))
	}
	if path != "" && scheme == "" {
		scheme = "http" // or the path would be parsed as part of the port
	}
	return schemed(scheme, hostPort(u)) + path, nil
}

// withSlashes corrects typos such as http:/127.0.0.1:8500 or unix:/run/consul.sock. It returns ""
// if no slash is missing, as for a host named http.
func withSlashes(text string) string {
	for _, scheme := range []string{"https", "http", "unix"} {
		if len(text) < len(scheme) || !strings.EqualFold(text[:len(scheme)], scheme) {
			continue
		}
		rest := strings.TrimLeft(text[len(scheme):], ":/")
		between := text[len(scheme) : len(text)-len(rest)]
		port, _, _ := strings.Cut(rest, "/")
		if _, err := strconv.Atoi(port); between == "" || between == "/" || between == ":" && err == nil {
			return ""
		}
		if scheme == "unix" {
			rest = "/" + rest
		}
		return scheme + "://" + rest
	}
	return ""
}

// isPort accepts a valid port, or "" for the scheme's default.
func isPort(text string) bool {
	n, err := strconv.Atoi(text)
	return text == "" || err == nil && n >= 1 && n <= 65535
}

func schemed(scheme, rest string) string {
	if scheme == "" {
		return rest
	}
	return scheme + "://" + rest
}

func hostPort(u *url.URL) string {
	host := fleet.Host(u.Hostname())
	switch {
	case u.Port() != "":
		return net.JoinHostPort(host, u.Port())
	case strings.Contains(host, ":"):
		return "[" + host + "]"
	}
	return host
}
