//go:build long

package connect

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/dcs/audit"
)

// TestAuditOfReadsLong checks that each way to a password or to data leaves an entry that reveals neither.
//
//suite:ci
func TestAuditOfReadsLong(t *testing.T) {
	t.Parallel()
	l := startLab(t)
	l.addUser()
	store, out := "--from="+l.t.TempDir(), "--out="+l.t.TempDir()
	l.Run("cli", "--", "set", "private-key", "private-value")
	l.Run("cli", "main", "--user", "shop", "get", "private-key")
	l.Run("url", "main") // shows no password
	l.Run("url", "--user", "shop", "--with-password")
	l.Run("slowlog", "main", "--api", l.api)
	l.Run("compare", "main")
	l.Run("backup", "main", strings.Replace(store, "--from", "--to", 1), "--spool", t.TempDir())
	l.Run("backup", "analyze", "main", store)
	l.Run("backup", "export", "main", store, out)

	var log audit.Log
	l.JSON(&log, "audit", "main")
	var got []string
	for _, a := range log.Entries {
		args := slices.DeleteFunc(a.Args, func(arg string) bool { return strings.Contains(arg, "=/") }) // directories
		if a.Read {
			got = append(got, strings.TrimSpace(a.Name+" "+strings.Join(args, " ")+" "+a.Witness))
		}
	}
	if diff := cmp.Diff([]string{"cli main", "cli main --user=shop", "url main --user=shop --with-password",
		"slowlog main c1", "compare main", "backup main", "backup analyze main", "backup export main"}, got); diff != "" {
		t.Error(diff)
	}
	if text := l.Run("audit", "-o", "json"); strings.Contains(text, "private-") || strings.Contains(text, "of-the-user") {
		t.Errorf("the log reveals data or a password:\n%s", text)
	}
}
