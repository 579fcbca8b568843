package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/text"
)

// checkNewest checks that the newest backup is a safe default. A schedule also backs up a group
// that has just lost its data or was recreated, so the newest backup can be the wrong one.
func (r *Repo) checkNewest(ctx context.Context, backups, unfinished []Entry) (warnings []string, _ error) {
	newest := backups[len(backups)-1].Manifest
	for _, e := range unfinished {
		if e.At.After(newest.At) {
			warnings = append(warnings, "the newer backup "+e.ID+" is not used: it is still running, or was interrupted")
		}
	}
	keys, sawOwn := text.Count(int(newest.Keys()), "key"), false
	for _, e := range slices.Backward(backups[:len(backups)-1]) {
		earlier, otherKey := e.Manifest, errors.Is(e.problem, secret.ErrWrongKey)
		if otherKey {
			earlier = r.unverifiedManifest(ctx, e.ID)
		}
		if earlier == nil && e.Unreadable && newest.Keys() == 0 {
			return append(warnings, "this backup is empty, and an earlier one cannot be read: "+e.Problem), nil
		}
		if earlier == nil || earlier.Keys() == 0 {
			continue
		}
		recreated, shrunk := earlier.GroupID != newest.GroupID, 2*newest.Keys() < earlier.Keys()
		other := fmt.Sprintf("the earlier backup %s has %s; to restore it, use --backup %[1]s",
			e.ID, text.Count(int(earlier.Keys()), "key"))
		if otherKey {
			other += ", and pass its key file with --old-key"
		}
		switch {
		case recreated && shrunk:
			return nil, fmt.Errorf("the newest backup, %s, is from a recreated group and has %s; %s; "+
				"to restore the newest, use --backup %s", newest.ID, keys, other, Latest)
		case newest.Keys() == 0:
			return nil, fmt.Errorf("the newest backup, %s, is empty; %s; to restore the empty one, use --backup %s",
				newest.ID, other, Latest)
		case recreated && otherKey:
			return append(warnings, "this backup is from a recreated group; "+other), nil
		case recreated:
			return warnings, nil
		case shrunk && !sawOwn:
			warnings = append(warnings, fmt.Sprintf("this backup has only %s; %s", keys, other))
		}
		sawOwn = true
	}
	return warnings, nil
}

// unverifiedManifest reads a manifest that another key signed, or returns nil. Use it only for advice.
func (r *Repo) unverifiedManifest(ctx context.Context, id string) *Manifest {
	object, err := r.get(ctx, r.name(backupsDir, id, manifestFile))
	if err != nil {
		return nil
	}
	defer object.Close()
	var envelope struct{ Content *Manifest }
	_ = json.NewDecoder(io.LimitReader(object, maxSignedSize)).Decode(&envelope) // Content stays nil
	return envelope.Content
}
