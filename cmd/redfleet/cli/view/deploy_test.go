package view

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestDeployAsksOnlyForWhatApplicationsNeed(t *testing.T) {
	const user, ca = "credentials show main --user app", "tls ca >ca.pem"
	for name, c := range map[string]struct {
		groups []deploy.GroupResult
		want   string
	}{
		"plaintext":   {[]deploy.GroupResult{{Name: "main"}}, "credentials show main"},
		"the default": {[]deploy.GroupResult{{Name: "main", User: "app", TLS: true}}, user + "; " + ca},
		"with certificates": {[]deploy.GroupResult{{Name: "main", User: "app", TLS: true, ClientCertificate: true}},
			user + "; tls issue main app --wait"},
		"several groups": {[]deploy.GroupResult{{Name: "a", User: "app", TLS: true}, {Name: "b"}, {Name: "c"}},
			"credentials show GROUP --user app; credentials show GROUP; " + ca},
	} {
		var got []string
		for _, h := range nextCommands(deploy.Result{Dir: "shop", Groups: c.groups})[2:] {
			got = append(got, strings.TrimPrefix(h.Command, "redfleet "))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: got %q, want %s", name, got, c.want)
		}
	}
}

func TestDeployEndsWithWhatIsMissing(t *testing.T) {
	const advice = "set virtual_address or a shared hostname under [proxy] in shop/hosts.toml"
	proxies := []fleet.Addr{{Host: "10.0.0.11", Port: 7379}, {Host: "10.0.0.12", Port: 7379}}
	show := func(r deploy.Result) string {
		var b strings.Builder
		r.Dir, r.Verified = "shop", true
		errtest.Must(t, Deployment(&b, r))
		return b.String()
	}
	bare := show(deploy.Result{Groups: []deploy.GroupResult{{Name: "jobs", Proxies: proxies}},
		WithoutBackups: []string{"jobs", "cart"}})
	if !strings.Contains(bare, "10.0.0.11:7379 10.0.0.12:7379") || !strings.Contains(bare, advice) || !strings.HasSuffix(bare,
		"No backups are scheduled for the groups jobs and cart.\n"+
			"Set to and every under [group.backup] in shop/fleet.toml, and deploy again.\n") {
		t.Errorf("without an address and backups:\n%s", bare)
	}
	complete := show(deploy.Result{Groups: []deploy.GroupResult{{Name: "jobs", Proxies: proxies,
		Address: &fleet.Addr{Host: "10.0.0.10", Port: 7379}}}})
	if !strings.Contains(complete, "address    10.0.0.10:7379\n") || strings.Contains(complete, advice) ||
		strings.Contains(complete, "No backups") {
		t.Errorf("with both:\n%s", complete)
	}
}
