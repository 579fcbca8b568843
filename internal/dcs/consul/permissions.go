package consul

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/hashicorp/consul/api"
)

// authorizeItem is an item for /v1/internal/acl/authorize.
type authorizeItem struct {
	Resource, Segment, Access string
	Allow                     bool `json:",omitempty"`
}

// MaxPermissions is Consul's limit of permissions per query.
const MaxPermissions = 64

// Missing returns the permissions that the client's token lacks, without exercising them. A prefix
// is checked as a name. It returns none if ACLs are disabled, and ErrDenied for an unknown token.
//
// It uses /v1/internal/acl/authorize, as Consul's UI does.
func (c *Client) Missing(ctx context.Context, rights []Permission) ([]Permission, error) {
	var items, answers []authorizeItem
	for _, p := range rights {
		items = append(items, authorizeItem{Resource: p.Resource, Segment: p.Name, Access: p.Access})
	}
	err := c.call(ctx, "checking the token's permissions in Consul", func(ctx context.Context) error {
		return c.post(ctx, "/v1/internal/acl/authorize", items, &answers)
	})
	switch {
	case errors.Is(err, ErrNoACL):
		return nil, nil
	case err != nil:
		return nil, err
	case len(answers) != len(rights):
		return nil, fmt.Errorf("checking the token's permissions in Consul: got %d results, expected %d", len(answers), len(rights))
	}
	var missing []Permission
	for i, a := range answers {
		if !a.Allow {
			missing = append(missing, rights[i])
		}
	}
	return missing, nil
}

// MissingWithoutToken is like Missing for a request that has no token. Consul gives such a request the agent's default
// token, or else the anonymous one.
func (c *Client) MissingWithoutToken(ctx context.Context, rights []Permission) ([]Permission, error) {
	stranger, err := c.As(Anonymous)
	if err != nil {
		return nil, err
	}
	stranger.settled.Token = ""
	return stranger.Missing(ctx, rights)
}

// post sends a POST with the api package's settings. Its raw calls support only GET, PUT and
// DELETE.
func (c *Client) post(ctx context.Context, path string, body, into any) error {
	raw, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("encoding a request: %w", err)
	}
	req, err := c.newRequest(ctx, http.MethodPost, path, raw)
	if err != nil {
		return err
	}
	return c.send(req, into)
}

func (c *Client) newRequest(ctx context.Context, method, path string, body []byte) (*http.Request, error) {
	at := url.URL{Scheme: c.settled.Scheme, Host: c.settled.Address, Path: c.settled.PathPrefix + path}
	if strings.HasPrefix(at.Host, "/") {
		at.Host = "localhost" // a unix socket: the transport knows its path
	}
	req, err := http.NewRequestWithContext(ctx, method, at.String(), bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("creating a request: %w", err)
	}
	if c.settled.Token != "" {
		req.Header.Set("X-Consul-Token", c.settled.Token)
	}
	if auth := c.settled.HttpAuth; auth != nil {
		req.SetBasicAuth(auth.Username, auth.Password)
	}
	return req, nil
}

// send decodes the response to req.
func (c *Client) send(req *http.Request, into any) error {
	resp, err := c.settled.HttpClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return api.StatusError{Code: resp.StatusCode, Body: string(answer)}
	}
	return json.Unmarshal(answer, into)
}
