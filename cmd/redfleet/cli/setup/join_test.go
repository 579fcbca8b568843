package setup

import "testing"

// TestSudoKeepsTheWayToConsul checks that Consul's environment variables are preserved across sudo.
func TestSudoKeepsTheWayToConsul(t *testing.T) {
	t.Parallel()
	if got := sudoPreserveEnv([]string{"HOME=/root", "CONSUL_CACERT="}); got != "" {
		t.Errorf("nothing to keep: %q", got)
	}
	got := sudoPreserveEnv([]string{"CONSUL_HTTP_AUTH=a:b", "HOME=/root", "CONSUL_CACERT=ca.pem", "CONSUL_HTTP_TOKEN=x"})
	if want := "--preserve-env=CONSUL_CACERT,CONSUL_HTTP_AUTH "; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
