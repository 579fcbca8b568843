package view

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestAfterInit checks that the printed commands include init's Consul settings but no password.
func TestAfterInit(t *testing.T) {
	t.Parallel()
	tls := consul.TLS{CAFile: "/root/pki/ca.pem", CertFile: "/root/pki/me.pem", KeyFile: "/root/pki/me.key", ServerName: "server.dc1.consul"}
	for name, tt := range map[string]struct {
		next Next
		want []string
	}{
		"nothing but machines": {Next{}, []string{"  scp shop/fleet.key root@10.0.0.11:\n", "  scp shop/fleet.key 'root@[fd00::12]:'\n",
			"  redfleet join --key fleet.key --consul 127.0.0.1:8500 --node n1 --address 10.0.0.11 --install-engine --coordinator\n"}},
		"tokens": {Next{Tokens: true, Consul: "10.0.0.11:9500"}, []string{
			"  scp shop/fleet.key shop/tokens/agent-n1.token shop/tokens/coordinator.token root@10.0.0.11:\n",
			"--consul 127.0.0.1:9500 ", " --token-file agent-n1.token --coordinator --coordinator-token-file coordinator.token\n",
			" --key shop/fleet.key --consul 10.0.0.11:9500 --token-file shop/tokens/operator.token --wait\n",
			"  redfleet status --fleet shop --consul 10.0.0.11:9500 --token-file shop/tokens/operator.token\n"}},
		"certificates": {Next{Consul: "https://10.0.0.11:8501", Environment: consul.Environment{TLS: tls}}, []string{
			"  scp shop/fleet.key /root/pki/ca.pem /root/pki/me.pem /root/pki/me.key root@", "  export CONSUL_CACERT=ca.pem\n",
			"  export CONSUL_CLIENT_CERT=me.pem\n", "  export CONSUL_CLIENT_KEY=me.key\n", "  export CONSUL_TLS_SERVER_NAME=server.dc1.consul\n",
			"--consul https://127.0.0.1:8501 "}},
		"a proxy with a password": {Next{Consul: "https://consul.example.com", Environment: consul.Environment{Auth: "ops:planted"}}, []string{
			"--consul https://consul.example.com ", " CONSUL_HTTP_AUTH && export CONSUL_HTTP_AUTH\n"}},
		"a proxy with a path": {Next{Consul: "https://example.com/consul"}, []string{"--consul https://example.com/consul "}},
		"a socket":            {Next{Consul: "unix:///run/consul.sock"}, []string{"--consul unix:///run/consul.sock "}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tt.next.Plan = setup.Plan{Fleet: "shop", Dir: "shop", Engine: "redis", Nodes: []setup.Node{
				{Name: "n1", Address: netip.MustParseAddr("10.0.0.11")}, {Name: "n2", Address: netip.MustParseAddr("fd00::12")}}}
			var b strings.Builder
			errtest.Must(t, AfterInit(&b, tt.next))
			for _, want := range tt.want {
				if !strings.Contains(b.String(), want) {
					t.Errorf("it lacks %q:\n%s", want, &b)
				}
			}
			if strings.Contains(b.String(), "planted") {
				t.Errorf("it shows the password:\n%s", &b)
			}
		})
	}
}
