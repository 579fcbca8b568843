package distro

import (
	"strings"
	"testing"
)

func TestOpenServerIsNotWidened(t *testing.T) {
	for _, c := range []struct{ listens, protected, agent, want string }{
		{"* -::*", "no", "192.0.2.1", ""},
		{"", "no", "0.0.0.0", ""},
		{"127.0.0.1 -192.0.2.1", "no", "192.0.2.1 127.0.0.1", ""},
		{"192.0.2.1", "no", "192.0.2.1 198.51.100.1", "also listen on 198.51.100.1 after"},
		{"192.0.2.1", "no", "0.0.0.0", "also listen on 0.0.0.0 after"},
		{"*", "yes", "192.0.2.1", "protected mode"},
	} {
		live := map[string]string{"bind": c.listens, "protected-mode": c.protected}
		got := strings.Join(refusedOpen(settings{}, live, strings.Fields(c.agent)), "; ")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
