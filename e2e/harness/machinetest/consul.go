package machinetest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
)

// consulLimit bounds one request to Consul.
const consulLimit = 10 * time.Second

// ManagementToken is Consul's management token if Options.ACLs is set.
const ManagementToken = "11111111-2222-3333-4444-555555555555"

// Consul sends a request without a token to the node's Consul and returns the body. A status other
// than 200 is an error.
func (f *Fleet) Consul(ctx context.Context, n *machine.Node, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, consulLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+n.ConsulAddress()+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: &http.Transport{DialContext: f.Lab.Dial, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s of Consul on %s: %s: %s", method, path, n.Name, response.Status, text)
	}
	return text, err
}

// DenyingACLs returns a Consul configuration with default-deny ACLs and an initial management token,
// which the Consul agents also use to register in the catalog.
func DenyingACLs(management string) string {
	return `{"acl": {"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "` + management + `", "agent": "` + management + `"}}}`
}

// StopConsul stops Consul on the nodes. It uses SIGKILL: on a graceful stop, Consul 1.20.1 can keep
// running without a leader until systemd kills it after 90 s.
func StopConsul(ctx context.Context, nodes []*machine.Node) error {
	return Parallel(nodes, func(n *machine.Node) error {
		return Try(ctx, n, "sh", "-c", "systemctl kill --kill-who=all --signal=KILL consul.service; systemctl stop consul.service")
	})
}

// StartConsul starts Consul on the nodes and waits for a leader.
func StartConsul(ctx context.Context, nodes []*machine.Node) error {
	return Parallel(nodes, func(n *machine.Node) error {
		if err := Try(ctx, n, "systemctl", "start", "consul.service"); err != nil {
			return err
		}
		_, err := n.WaitConsulLeader(ctx)
		return err
	})
}
