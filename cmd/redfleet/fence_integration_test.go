//go:build integration || long

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestFenceForce checks that an override needs the admin role and confirmation, allows one start,
// and is audited.
func TestFenceForce(t *testing.T) {
	t.Parallel()
	const id = "redis-main-7777"
	acl, root := guarded(t)
	config, conf := fenceNode(t, "port 7777\n")
	errtest.Must(t, os.Remove(filepath.Join(filepath.Dir(conf), "appendonly.aof")))
	text, err := os.ReadFile(config)
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(config, bytes.Replace(text, []byte(`fleet = "f"`), []byte(`fleet = "shop"`), 1), 0o600))
	force := func(r rbac.Role, args ...string) outcome {
		return under(t, acl, policy.OfFleet("shop", r), append([]string{"fence", id, "--config", config, "--force"}, args...)...)
	}
	force(rbac.Admin, "data-wins").want(t, exitUsage, "", "only these rules can be overridden")
	force(rbac.Operator, "no-majority", "--yes").want(t, exitOther, "", "this command needs the role admin")
	force(rbac.Admin, "sync-loop", "--yes").want(t, exitOther, "", "is not blocked by the rule sync-loop")
	force(rbac.Admin, "no-majority", "--yes").want(t, exitHalted, "", "blocked by the rule no-data")

	errtest.Must(t, os.WriteFile(filepath.Join(filepath.Dir(config), "state", "instances", id+".json"), []byte(`{"started": true, "replid": "L1"}`), 0o600))
	force(rbac.Admin, "no-majority", "--yes").want(t, exitHalted, "", "blocked by the rule no-data")
	const emptySnapshot = "REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	errtest.Must(t, os.WriteFile(filepath.Join(filepath.Dir(conf), "dump.rdb"), []byte(emptySnapshot), 0o600))
	force(rbac.Admin, "no-majority").want(t, exitPending, "", "the writes to one of the two are lost")
	if log, err := audit.Read(t.Context(), root, "shop"); err != nil || len(log.Entries) > 0 {
		t.Errorf("the audit log has %+v before anything was forced (%v)", log.Entries, err)
	}
	unit := make(chan outcome)
	go func() { unit <- redfleetContext(t.Context(), "fence", id, "--config", config, "--wait", "30s") }()
	force(rbac.Admin, "no-majority", "--yes").want(t, exitGood, id+" was started", "")
	(<-unit).want(t, exitGood, "", "starts as the master, by the rule forced")
	if b, err := os.ReadFile(conf); err != nil || strings.Contains(string(b), "replicaof") {
		t.Errorf("redis.conf is not that of a master (%v)", err)
	}
	log, err := audit.Read(t.Context(), root, "shop")
	if err != nil || len(log.Entries) != 1 || log.Entries[0].Name != "fence" || !slices.Equal(log.Entries[0].Groups, []string{"main"}) ||
		!slices.Contains(log.Entries[0].Args, "--force=no-majority") {
		t.Errorf("the audit log has %+v (%v)", log.Entries, err)
	}
	redfleet(t, "fence", id, "--config", config, "--wait", "0s").want(t, exitHalted, "", "no-majority")
	redfleet(t, "fence", id, "--config", config, "--force", "no-majority", "--consul", "127.0.0.1:1").want(t, exitPending, "", "your role is not checked")
}
