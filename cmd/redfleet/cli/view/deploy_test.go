package view

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/deploy"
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
