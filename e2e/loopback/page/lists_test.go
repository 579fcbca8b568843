//go:build long

package page

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// replaceInSpec changes the lab's spec file and applies it.
func (s *site) replaceInSpec(old, next string) {
	s.t.Helper()
	s.WriteFile("spec.toml", strings.Replace(fleettest.ReadFile(s.t, filepath.Join(s.WorkDir, "spec.toml")), old, next, 1))
	s.Run("apply", "spec.toml", "--yes")
}

// TestBackupsAndHistoryLong follows a group from having no backups to a store that fails, and reads the changes back.
func TestBackupsAndHistoryLong(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const row = `[data-backups="main"]`
	s.Click(`nav a[href="#/backups"]`)
	s.Await(pagetest.HasText(row, "no backups"))
	store := t.TempDir()
	s.Run("apply", s.AppendFile("spec.toml", fmt.Sprintf("\n[group.backup]\nto = %q\nevery = \"1d\"\nprove = \"never\"\n", store)),
		"--yes", "--wait")
	s.Await(pagetest.HasText(row+" .status", "not verified"))

	testFile := filepath.Join(store, "lab/main/write-test")
	errtest.Must(t, os.MkdirAll(testFile+"/occupied", 0o700)) // permissions would not stop root
	s.replaceInSpec(`every = "1d"`, `every = "2d"`)           // saves waiting for the next test write
	s.Go("#/settings")
	s.Await(pagetest.HasText(`[data-change="backup.every"]`, `main backup.every: "1d" → "2d"`))
	saveForReview(t, s.Page, "history", 1280, 800, "light")
	s.Go("#/backups")
	s.until("the store fails", func() bool { return s.group("main").Backup.State == fleet.BackupsFailing })
	s.Await(pagetest.HasText(row, "cannot write to") + "&&" + pagetest.HasText(row+" .status", "failing"))
	saveForReview(t, s.Page, "backups", 1280, 800, "light")
	checkPhoneWidth(t, s.Page, "#/settings", "#/backups")

	errtest.Must(t, os.RemoveAll(testFile))
	s.replaceInSpec(`prove = "never"`, `prove = "each"`)
	s.Await(pagetest.HasText(row+" .status.good", "verified"))
}

// TestFullShardAndSlotMapLong checks a cluster without TLS: a user that lacks the slot map, the client code once it has
// it, and one shard that is out of memory.
func TestFullShardAndSlotMapLong(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--topology", "cluster")
	const rules = `["+@all", "-cluster"]`
	s.Run("apply", s.AppendFile("spec.toml", "\n[group.config]\nmaxmemory = \"32mb\"\n"+strings.Replace(shopUser, `["+@all"]`, rules, 1)),
		"--yes", "--wait")
	const warning = "may not query the slot map"
	s.Go("#/connect/main")
	s.Await(pagetest.Has(`[data-user="shop"]`) + "&& !" + pagetest.HasText("main", warning))
	s.Click(`[data-user="shop"]`)
	s.Await(pagetest.HasText(".form .note", warning))
	saveForReview(t, s.Page, "slot-map", 1280, 800, "light")
	if r := s.Try("url", "--user", "shop"); !r.Contains(warning) {
		t.Errorf("url: %s", r)
	}
	s.replaceInSpec(rules, `["+@all"]`)
	s.Await("!" + pagetest.HasText("main", warning))
	s.runSnippets("shop", s.Run("credentials", "show", "main", "--user", "shop"), "cluster")

	s.Run("cli", "main", "setrange", "large", "40000000", "x")
	var full []int
	s.until("a shard is full", func() bool {
		full = document[inspect.Top](s, "top", "main").Groups[0].FullShards
		return len(full) == 1
	})
	shard := fmt.Sprint("shard ", full[0])
	s.Go("#/")
	s.Await(pagetest.HasText(`[data-title="Memory"] .status.bad`, shard))
	s.Go("#/group/main")
	s.Await(pagetest.HasText(".figures", shard) + "&&" + pagetest.HasText("main", shard+": "))
	saveForReview(t, s.Page, "full-shard", 1280, 800, "light")
	checkPhoneWidth(t, s.Page, "#/", "#/group/main")
}
