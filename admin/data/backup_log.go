package data

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/google/renameio/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/backups"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// reloadInterval is how often backup-log reads the group's members, password and TLS mode.
const reloadInterval = 20 * time.Second

// BackupLogRequest is the request of [BackupLog].
type BackupLogRequest struct {
	BackupRequest
	// StatusFile contains "ok" while writes are archived, and otherwise the reason.
	StatusFile string
	Log        logrus.FieldLogger
}

// BackupLog archives every write of a group until ctx is done.
//
// It runs the coordinator's schedule with an interval that never passes, so it takes only the backups that the log
// needs as a base. It verifies and expires none.
func BackupLog(ctx context.Context, c *admin.Client, r BackupLogRequest, ui admin.UI) (err error) {
	s := c.Begin("backup-log", ui)
	defer s.End(&err)
	group := r.Group
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	role, err := r.Environment.usesS3Role()
	if err != nil {
		return err
	}
	g, err := s.OpenGroup(ctx, group)
	if err != nil {
		return err
	}
	schedule := backups.New(backups.Options{Fleet: g.Name, Config: specfile.BackupConfig{S3Role: role, SpoolDir: r.Spool},
		Log: r.Log, Wake: func() {}, Running: &running})
	for loaded, shown := time.Now(), ""; ; {
		servers, secure := g.Servers, g.Record.TLS.Certified() && g.Records.TLSMode(group).Secure()
		g.Spec.Backup = fleet.BackupSpec{To: r.To, Log: true, Every: math.MaxInt64 / 2, Keep: math.MaxInt, Prove: fleet.VerifyNever}
		schedule.Update(ctx, map[string]backups.Group{group: {Spec: g.Spec, Record: g.Record, FleetID: r.Environment.fleetID(g.State), Key: g.Key,
			Servers: func() (shards.Servers, error) { return servers, nil }, Secure: secure}})
		for _, e := range schedule.Events() {
			r.Log.Info(e.What, ": ", e.Why)
		}
		if status := logStatus(schedule.Status(group)); status != shown {
			shown = status
			if err := renameio.WriteFile(r.StatusFile, []byte(status+"\n"), 0o644); err != nil {
				return err
			}
		}
		if ctxtime.Sleep(ctx, time.Second) != nil {
			return nil
		}
		if time.Since(loaded) > reloadInterval {
			if now, err := s.OpenGroup(ctx, group); err == nil { // the log continues without the records
				g = now
			}
			loaded = time.Now()
		}
	}
}

func logStatus(b *fleet.Backups) string {
	if b.Followed && b.Error == "" {
		return "ok"
	}
	return cmp.Or(b.Error, "waiting for a backup from which the log can start")
}
