package main

import "testing"

func TestUsage(t *testing.T) {
	tests := map[string]struct {
		args []string
		want string
	}{
		"command":      {[]string{"statsu"}, `unknown command "statsu"; did you mean "status"?`},
		"lab command":  {[]string{"lab", "dwon"}, `did you mean "down"?`},
		"far off":      {[]string{"xyzzy"}, `unknown command "xyzzy"; see: redfleet --help`},
		"flag":         {[]string{"status", "--wach"}, "did you mean --watch?"},
		"flag value":   {[]string{"events", "--since", "soon"}, "--since"},
		"output":       {[]string{"status", "-o", "jsn"}, `did you mean "json"?`},
		"missing":      {[]string{"apply"}, "FILE is missing"},
		"svg, watch":   {[]string{"status", "-o", "svg", "--watch"}, "cannot be combined with --watch"},
		"svg, list":    {[]string{"replay", "main", "-o", "svg", "--list"}, "cannot be combined with --list"},
		"too many":     {[]string{"version", "now"}, `unexpected argument "now"`},
		"two groups":   {[]string{"verify", "a", "b"}, "usage:"},
		"no fleet":     {[]string{"status"}, "REDFLEET_FLEET"},
		"bad fleet":    {[]string{"status", "--fleet", "Shop/1"}, `"Shop/1" is not a valid fleet name`},
		"no nodes":     {[]string{"lab", "up", "--nodes", "0"}, "--nodes 0: must be at least 1"},
		"unknown part": {[]string{"lab", "kill", "n1", "--only", "xyzzy"}, "valid values are redis, sentinel, agent, coordinator"},
		"part":         {[]string{"lab", "kill", "n1", "--only", "sentinal"}, `did you mean "sentinel"?`},
	}
	t.Setenv("REDFLEET_FLEET", "")
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			redfleet(t, tc.args...).want(t, exitUsage, "", tc.want)
		})
	}
}
