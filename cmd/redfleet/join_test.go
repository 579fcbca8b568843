package main

import "testing"

// TestSudoKeepsTheWayToConsul checks that Consul's environment variables are preserved across sudo.
func TestSudoKeepsTheWayToConsul(t *testing.T) {
	t.Parallel()
	if got := preserved([]string{"HOME=/root", "CONSUL_CACERT="}); got != "" {
		t.Errorf("nothing to keep: %q", got)
	}
	got := preserved([]string{"CONSUL_HTTP_AUTH=a:b", "HOME=/root", "CONSUL_CACERT=ca.pem", "CONSUL_HTTP_TOKEN=x"})
	if want := "--preserve-env=CONSUL_CACERT,CONSUL_HTTP_AUTH "; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestJoinRefusesFlagsOfOtherDaemons(t *testing.T) {
	t.Parallel()
	for want, flags := range map[string][]string{
		"add --proxy":                          {"--key", "fleet.key", "--virtual-address", "10.0.0.10"},
		"with --proxy-token-file":              {"--proxy", "--token-file", "a.token"},
		"--coordinator applies only to a node": {"--proxy", "--coordinator"},
		"--proxy-key is empty":                 {"--proxy", "--proxy-key", ""},
		"--key is empty":                       {"--proxy", "--key", ""},
	} {
		redfleet(t, append([]string{"join", "--consul", noConsul}, flags...)...).want(t, exitUsage, "", want)
	}
}
