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
			return "", fmt.Errorf("%q has no absolute socket path; use the form unix:///run/consul.sock", text)
		}
		return scheme + "://" + rest, nil
	default:
		return "", fmt.Errorf("%q: unsupported scheme %s for Consul; use host:port, or a URL that begins with http://, https:// or unix://", text, scheme)
	}
	if strings.Contains(rest, "@") { // do not echo a possible password
		return "", errors.New("the Consul address must not contain a user or password; use token_file or --token-file for an ACL token, " +
			"and auth_file or CONSUL_HTTP_AUTH for a user and password")
	}
	if strings.Contains(rest, "?") { // do not echo a possible token
		return "", errors.New("the Consul address must not contain a question mark; use host:port, and token_file or --token-file for an ACL token")
	}
	if meant := withSlashes(text); !found && meant != "" {
		return "", fmt.Errorf("%q is missing slashes after the scheme; use %s", text, meant)
	}
	u, err := url.Parse("http://" + rest)
	switch {
	case strings.Contains(rest, ","):
		return "", fmt.Errorf("%q lists several addresses; specify one Consul agent, which discovers the others", text)
	case err != nil && strings.Count(rest, ":") > 1 && !strings.Contains(rest, "["):
		return "", fmt.Errorf("%q: an IPv6 address must be in brackets, as in [::1]:8500", text)
	case err == nil && !isPort(u.Port()):
		return "", fmt.Errorf("%q: the port must be from 1 to 65535; Consul's default is 8500", text)
	case err != nil || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "":
		return "", fmt.Errorf("%q is not a valid Consul address; use host:port, as in 127.0.0.1:8500, or a URL that begins with "+
			"http://, https:// or unix://", text)
	}
	path := strings.TrimRight(u.EscapedPath(), "/")
	if first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/"); first == "ui" || first == "v1" {
		return "", fmt.Errorf("%q includes a Consul UI or API path; use %q", text, withScheme(scheme, hostPort(u)))
	}
	if path != "" && scheme == "" {
		scheme = "http" // or the path would be parsed as part of the port
	}
	return withScheme(scheme, hostPort(u)) + path, nil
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

func withScheme(scheme, rest string) string {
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
