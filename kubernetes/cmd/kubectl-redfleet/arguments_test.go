package main

import (
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestWithGroup(t *testing.T) {
	for typed, want := range map[string]string{
		"failover":                      "failover shop",
		"failover --to shop-1":          "failover shop --to shop-1",
		"restore --match shop":          "restore shop --match shop",
		"restore --overwrite shop":      "restore shop --overwrite shop",
		"restore --future shop -ojson":  "restore shop --future shop -ojson",
		"backup -o json list":           "backup -o json list shop",
		"tls issue app":                 "tls issue shop app",
		"tls issue shop":                "tls issue shop shop",
		"cluster remove --yes 3":        "cluster remove shop --yes 3",
		"drill act kill":                "drill act kill shop",
		"failover shop":                 "",
		"failover --yes shop":           "",
		"failover --to=shop-1 shop":     "",
		"failover -ojson shop":          "",
		"failover -- shop":              "",
		"failover other":                "",
		"restart --all":                 "",
		"backup list --from /mnt shop":  "",
		"tls issue shop app":            "",
		"tls":                           "",
		"status":                        "",
		"cli -- get key":                "",
		"fence redis-shop-6379 --force": "",
	} {
		if want == "" {
			want = typed
		}
		if got := strings.Join(parseCommand(strings.Fields(typed)).withGroup("shop").words, " "); got != want {
			t.Errorf("%q became %q, want %q", typed, got, want)
		}
	}
}

// The reference is generated from redfleet's commands.
func TestTablesMatchTheReference(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/cli.md")
	errtest.Must(t, err)
	want := map[string]int{"backup analyze": 1} // its group is optional only with an RDB file, which a Job does not have
	want["backup restore"] = 1                  // a second spelling, which the reference omits
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z][a-z |\\\\-]*) GROUP( [A-Z])?").FindAllStringSubmatch(string(text), -1) {
		last := strings.LastIndex(m[1], " ") + 1
		for word := range strings.SplitSeq(m[1][last:], `\|`) {
			want[m[1][:last]+word] = 1 + len(strings.Fields(m[2]))
		}
	}
	if !maps.Equal(groupCommands(), want) {
		t.Errorf("groupCommands must return %v", want)
	}
	for _, section := range strings.Split(string(text), "\n### redfleet ") {
		name, _, _ := strings.Cut(section, "\n")
		for _, m := range regexp.MustCompile("(?m)^\\| `(--[a-z-]+)(.)").FindAllStringSubmatch(section, -1) {
			if (want[name] > 0 || name == "report") && isSwitch(m[1]) != (m[2] == "`") {
				t.Errorf("isSwitch is wrong about %s %s", name, m[1])
			}
		}
	}
}
