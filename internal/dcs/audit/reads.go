package audit

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ReadInterval is the period in which the repeats of a read share one entry. Otherwise a script or an open view of the
// web UI would cause an event and a notification with each call.
const ReadInterval = 10 * time.Minute

// NewRead completes a as the entry of a read at the given time. Its ID is the same for all repeats in one ReadInterval,
// unless version, which identifies what was read, has changed.
func NewRead(a fleet.Audit, version string, at time.Time) fleet.Audit {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", [][]string{
		{a.Who, a.Accessor, a.From, a.Via, a.Witness, a.Name, version}, a.Args, a.Groups}))
	id := ulid.ULID(sum[:len(ulid.ULID{})])
	_ = id.SetTime(ulid.Timestamp(at.Truncate(ReadInterval))) // fails only after the year 10889
	a.ID, a.At, a.Read, a.Operations = id.String(), at, true, []string{}
	return a
}

// LogRead records an entry from NewRead, unless it is a repeat. If a has a witness, c must be that coordinator's client.
// A token that may not write events submits the entry through its group.
func LogRead(ctx context.Context, c *consul.Client, keys fleet.Keys, a fleet.Audit) error {
	err := create(ctx, c, keys.Event(a.ID), a.Event())
	switch {
	case a.Witness != "":
		return errors.Join(err, create(ctx, c, keys.Audit()+witnessedReadsPrefix+a.ID, a))
	case errors.Is(err, consul.ErrDenied) && len(a.Groups) == 1:
		if create(ctx, c, keys.AuditInbox(a.Groups[0])+a.ID, a) == nil {
			return nil
		}
	}
	return err
}

// create writes record unless key exists.
func create(ctx context.Context, c *consul.Client, key string, record any) error {
	value, err := records.Encode(record)
	if err == nil {
		_, err = c.Txn(ctx, consul.Create(key, value))
	}
	if errors.Is(err, consul.ErrConflict) {
		return nil
	}
	return err
}

// laterRepeats counts, for the key of each read, the later entries with the same caller and command.
func laterRepeats(oldestFirst []consul.Entry) map[string]int {
	repeats, seen := map[string]int{}, map[[2]string]int{}
	for _, e := range slices.Backward(oldestFirst) {
		if a, err := records.Decode[fleet.Audit](e.Key, e.Value); err == nil && a.Read {
			source := [2]string{a.Who, a.Name}
			repeats[e.Key] = seen[source]
			seen[source]++
		}
	}
	return repeats
}
