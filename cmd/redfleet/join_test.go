package main

import "testing"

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
