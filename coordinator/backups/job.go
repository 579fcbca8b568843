package backups

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// predecessorRetention is how long a new schedule keeps backups of an earlier group with the same name.
// After a disaster, they hold the only copy of the data.
const predecessorRetention = 7 * day

// job is a task with a copy of its worker's state, so that both can run concurrently.
type job struct {
	*Schedule
	task  task
	group Group
	repo  *backup.Repo
	own   []backup.Entry
	known fleet.Backups
}

type outcome struct {
	task  task
	group Group
	err   error
	// message is the log message.
	message string
	// A poll sets backups, and store if it opened the store.
	backups []backup.Entry
	store   storage.Store
	repo    *backup.Repo
	// writable is set if a poll wrote a test file.
	writable bool
}

func (w *worker) job(t task, g Group) job {
	return job{Schedule: w.Schedule, task: t, group: g, repo: w.repo, own: w.own, known: w.tracker.written}
}

func (j job) do(ctx context.Context) outcome {
	o := outcome{task: j.task, group: j.group}
	if turn := j.slots[j.task]; turn != nil {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			o.err = ctx.Err()
			return o
		}
	}
	switch j.task {
	case taskBackup:
		o.message, o.err = j.backup(ctx)
	case taskVerify:
		o.message, o.err = j.verify(ctx)
	case taskExpire:
		o.message, o.err = j.expire(ctx)
	case taskProbe:
		o.err = j.repo.CheckWritable(ctx, j.o.Config.SpoolDir)
	default:
		o.err = j.list(ctx, &o)
	}
	return o
}

func (j job) list(ctx context.Context, o *outcome) (err error) {
	g, c := j.group.Spec, j.o.Config
	s, repo := storage.Store(nil), j.repo
	if repo == nil {
		if s, err = storage.Open(ctx, g.Backup.To, accessOf(c)); err != nil {
			return err
		}
		repo = backup.Open(s, j.o.Fleet, g.Name, j.group.Key)
		repo.Effects, repo.FleetID = j.o.Effects, func(context.Context) string { return j.group.FleetID }
	}
	o.backups, err = repo.Backups(ctx)
	if address, _ := fleet.ParseStore(g.Backup.To); err == nil && len(o.backups) == 0 && j.known.Count > 0 && address.Kind != fleet.StoreS3 {
		err = fmt.Errorf("all earlier backups are missing from %s; mount its disk on every coordinator's host, or start over with: redfleet backup %s", g.Backup.To, g.Name)
	}
	if err == nil && g.Backup.Interval() > 0 && len(ownOf(o.backups, j.group.Record.ID, time.Now())) == 0 {
		err = repo.CheckWritable(ctx, c.SpoolDir)
		o.writable = err == nil
	}
	if err == nil {
		o.store, o.repo = s, repo
	} else if s != nil {
		_ = s.Close()
	}
	return err
}

func (j job) backup(ctx context.Context) (string, error) {
	servers, err := j.group.Servers()
	if err != nil {
		return "", err
	}
	// Fail quickly to let other groups run; the schedule retries.
	m, err := j.repo.Take(ctx, backup.Group{Spec: j.group.Spec, ID: j.group.Record.ID, FleetID: j.group.FleetID, Servers: servers},
		backup.TakeOptions{Spool: j.o.Config.SpoolDir, Rate: int64(j.group.Spec.Backup.Rate), Patience: 5 * time.Second})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("backup %s completed (%s)", m.ID, text.Count(int(m.Keys()), "key")),
		j.checkListed(ctx, m.ID, func(e backup.Entry) bool { return e.Manifest != nil || e.Unreadable })
}

func (j job) verify(ctx context.Context) (string, error) {
	// The spool directory may not exist if this leader has taken no backup yet.
	if err := j.o.Effects.Do(ctx, backup.LabelSpool, func(context.Context) error { return os.MkdirAll(j.o.Config.SpoolDir, 0o700) }); err != nil {
		return "", err
	}
	id := newest(j.own, backup.Entry.Good).ID
	options := restore.Options{Host: j.o.EnginePaths, Temp: j.o.Config.SpoolDir, Effects: j.o.Effects}
	proof, err := restore.Verify(ctx, j.repo, id, options)
	if err != nil {
		return "", err
	}
	message := fmt.Sprintf("backup %s verified (%s)", id, text.Count(int(proof.Keys), "key"))
	if !proof.OK {
		message = fmt.Sprintf("backup %s failed verification: %s", id, proof.Problem)
	}
	return message, j.checkListed(ctx, id, func(e backup.Entry) bool { return e.Proof != nil })
}

// checkListed returns an error if the store does not list the result just written. Otherwise the task
// would repeat without backoff.
func (j job) checkListed(ctx context.Context, id string, as func(backup.Entry) bool) error {
	all, err := j.repo.Backups(ctx)
	if err == nil && !slices.ContainsFunc(all, func(e backup.Entry) bool { return e.ID == id && as(e) }) {
		return fmt.Errorf("the store does not list the files just written for backup %s; check whether another process deletes files there", id)
	}
	return err
}

func (j job) expire(ctx context.Context) (string, error) {
	count, age := j.group.Spec.Backup.Retention()
	now := time.Now()
	expired, err := j.repo.Expiring(ctx, backup.Keep{Count: count, For: age}, now)
	foreign := func(id string) bool {
		return !slices.ContainsFunc(j.own, func(e backup.Entry) bool { return e.ID == id && e.Manifest != nil })
	}
	for _, warning := range expired.Warnings {
		j.o.Log.WithField("group", j.group.Spec.Name).Warn(warning)
	}
	if err != nil || expired.Empty() {
		return "", err
	}
	if until := j.known.Since.Add(predecessorRetention); now.Before(until) && slices.ContainsFunc(expired.Backups, foreign) {
		return "retention is suspended until " + until.Format(time.DateOnly) + ": some backups in the store belong to an earlier group of " +
			"this name, or are unreadable", nil
	}
	gone := cmp.Or(strings.Join(expired.Backups, ", "), "no backups")
	return fmt.Sprintf("retention removed %s and %s of the backup log, and kept %s",
		gone, text.Count(expired.LogParts, "part"), text.Count(expired.Kept, "backup")), j.repo.Remove(ctx, expired)
}
