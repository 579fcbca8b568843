package api

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Client runs commands through a coordinator's API.
type Client struct {
	// Proof, if set, is sent in ProofHeader.
	Proof string

	base, token string
	http        *http.Client
}

// NewClient returns a client for address, which is a host, host:port or URL. If roots is not nil,
// the client requires TLS and trusts roots instead of the system CAs.
func NewClient(address, token string, roots *x509.CertPool) (*Client, error) {
	address = strings.TrimSpace(address)
	bare := !strings.Contains(address, "://")
	if bare {
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("invalid coordinator address; use a form such as 10.0.0.11:%d or https://redfleet.example.com", fleet.PagePort)
	}
	switch {
	case roots != nil && bare:
		u.Scheme = "https"
	case roots != nil && u.Scheme == "http":
		return nil, errors.New("REDFLEET_API_CA requires TLS, but the address uses http://; use https://")
	}
	if bare && u.Port() == "" {
		u.Host = fmt.Sprintf("%s:%d", u.Host, fleet.PagePort)
	}
	u.Path, u.RawQuery, u.Fragment = strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), "/v1"), "", ""
	return &Client{base: u.String(), token: token, http: &http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// idleTimeout is the idle timeout of a response.
const idleTimeout = 4 * keepaliveInterval

// Self returns the token's identity and the coordinator's fleet.
func (c *Client) Self(ctx context.Context) (self Self, end End) {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	body, end := c.send(ctx, http.MethodGet, "/v1/self", nil)
	if body == nil {
		return self, end
	}
	defer func() { _ = body.Close() }()
	if json.NewDecoder(body).Decode(&self) != nil || self.Fleet == "" {
		return self, c.notACoordinator("an unexpected response")
	}
	return self, End{}
}

// Follow runs a command remotely and streams its output. It calls ask to answer each prompt.
func (c *Client) Follow(ctx context.Context, cmd Command, g Given, stdout, stderr io.Writer, ask func() (string, error)) End {
	path, fields := cmd.Path(), map[string]any{}
	if cmd.Method() == http.MethodGet {
		path += "?" + url.Values(g.Values).Encode()
	}
	for name, values := range g.Values {
		fields[name] = values
	}
	fields["files"] = g.Files
	calling, cancel := context.WithCancel(ctx)
	defer cancel()
	gone := time.AfterFunc(idleTimeout, cancel)
	defer gone.Stop()
	body, end := c.send(calling, cmd.Method(), path, fields)
	if body == nil {
		return end
	}
	defer func() { _ = body.Close() }()
	for lines := json.NewDecoder(bufio.NewReader(body)); ; gone.Reset(idleTimeout) {
		var l Line
		switch err := lines.Decode(&l); {
		case err != nil && ctx.Err() != nil && g.isTrue("watch"):
			return End{}
		case err != nil:
			return End{Exit: exitUnreachable, Error: "the connection closed before the command completed; operations that have started continue", Do: "redfleet operations"}
		case l.Exit != nil:
			return End{Exit: *l.Exit, Error: l.Error, Do: l.Do}
		}
		gone.Stop()
		_, _ = io.WriteString(stdout, l.Out)
		_, _ = io.WriteString(stderr, l.Err)
		if l.Question == "" {
			continue
		}
		answer, _ := ask() // an empty answer declines
		if end := c.answer(ctx, l.Question, answer); end.Exit != 0 {
			return end
		}
	}
}

func (c *Client) answer(ctx context.Context, id, answer string) End {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), idleTimeout)
	defer cancel()
	body, end := c.send(ctx, http.MethodPost, answersPath+url.PathEscape(id), Answer{answer})
	if body != nil {
		_ = body.Close()
	}
	return end
}

// send performs a request and returns the response body, or nil on error.
func (c *Client) send(ctx context.Context, method, path string, doc any) (io.ReadCloser, End) {
	var body io.Reader
	if method == http.MethodPost {
		body = bytes.NewReader(mustJSON(doc))
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, body)
	if err != nil {
		return nil, End{Exit: exitOther, Error: err.Error()}
	}
	req.Header = http.Header{"Content-Type": {typeJSON}, "Accept": {typeLines}, ViaHeader: {"command line"}, "X-Consul-Token": {cmp.Or(c.token, consul.Anonymous)}}
	if c.Proof != "" {
		req.Header.Set(ProofHeader, c.Proof)
	}
	resp, err := c.http.Do(req)
	if unverified := (*tls.CertificateVerificationError)(nil); errors.As(err, &unverified) {
		return nil, End{Exit: exitUnreachable, Error: fmt.Sprintf("the coordinator at %s is not trusted, so nothing was sent: %v", req.URL.Host, unverified.Err),
			Do: "set REDFLEET_API_CA to a file with the output of redfleet tls ca; a host name must be listed in the coordinator's https_names"}
	}
	if err != nil {
		return nil, End{Exit: exitUnreachable, Error: fmt.Sprintf("cannot reach the coordinator at %s: %v", req.URL.Host, errors.Unwrap(err)),
			Do: "try another coordinator; without Consul ACLs, a coordinator accepts only local requests"}
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, End{}
	}
	defer func() { _ = resp.Body.Close() }()
	var p Problem
	if json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&p) != nil || p.Exit == 0 {
		if resp.StatusCode == http.StatusBadRequest && resp.ProtoMinor == 0 && resp.TLS == nil { // net/http's response to plaintext on a TLS port
			return nil, End{Exit: exitUnreachable, Error: "the server at this address requires TLS", Do: "set REDFLEET_API_CA to a file with the output of redfleet tls ca"}
		}
		return nil, c.notACoordinator(resp.Status)
	}
	return nil, End{Exit: p.Exit, Error: p.Error, Do: p.Do}
}

func (c *Client) notACoordinator(answer string) End {
	return End{Exit: exitUnreachable, Error: "the server at this address is not a redfleet coordinator: it returned " + answer, Do: fmt.Sprintf("use the address of a coordinator (default port %d)", fleet.PagePort)}
}
