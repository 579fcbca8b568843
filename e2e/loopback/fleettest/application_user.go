package fleettest

import (
	"path/filepath"
	"regexp"
)

// ApplicationUser returns the [[group.user]] table of the spec that `redfleet init` writes.
func (c *CLI) ApplicationUser() string {
	c.t.Helper()
	dir := c.t.TempDir()
	c.Run("init", "--fleet", "shop", "--nodes", "n1=127.0.0.11,n2=127.0.0.12,n3=127.0.0.13", "--dir", dir)
	table := regexp.MustCompile(`(?s)\n\[\[group.user]]\n.*?\n\n`).FindString(ReadFile(c.t, filepath.Join(dir, "fleet.toml")))
	if table == "" {
		c.t.Fatal("redfleet init wrote no user")
	}
	return table
}
