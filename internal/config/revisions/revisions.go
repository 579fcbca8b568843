// Package revisions stores a fleet's recent specs in Consul for review and rollback. They drive no
// decisions and contain no passwords.
package revisions

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// MaxRevisions is the maximum number of revisions.
const MaxRevisions = 50

// maxUnpackedSize bounds a spec's JSON: 10,000 groups take 5 MB.
const maxUnpackedSize = 64 << 20

// Revision is one spec, and who wrote it.
type Revision struct {
	Number int `json:"revision"`
	// At, By and Command are unset for a spec written without a revision, as by `recover`.
	At      time.Time `json:"at,omitzero"`
	By      string    `json:"by"`
	Command string    `json:"verb"`
	// Summary describes the changes from the previous revision.
	Summary string `json:"summary"`
	// Changes has the first 20 changes with their values. It is omitted if the previous revision is no longer kept.
	Changes []Change `json:"changes,omitempty"`
	// More is the number of further changes.
	More int        `json:"more_changes,omitempty"`
	Spec fleet.Spec `json:"-"`
}

// record is the stored form of a revision.
type record struct {
	Format int `json:"format"`
	Revision
	// Packed is the gzipped JSON spec, since thousands of groups exceed Consul's value limit.
	Packed []byte `json:"spec"`
}

func keyOf(keys fleet.Keys, number int) string {
	return fmt.Sprintf("%s%09d", keys.Revisions(), number)
}

// numbers returns the stored revision numbers, sorted.
func numbers(ctx context.Context, c *consul.Client, keys fleet.Keys) (all []int, err error) {
	names, err := c.Keys(ctx, keys.Revisions())
	for _, name := range names {
		if n, err := strconv.Atoi(fleet.Base(name)); err == nil && name == keyOf(keys, n) {
			all = append(all, n)
		}
	}
	slices.Sort(all)
	return all, err
}

// read returns a revision. A decoding error goes into Summary, so the others can still be listed.
func read(ctx context.Context, c *consul.Client, keys fleet.Keys, number int) (Revision, error) {
	entry, _, err := c.Get(ctx, keyOf(keys, number))
	if err != nil {
		return Revision{}, err
	}
	rec, err := records.Decode[record](keyOf(keys, number), entry.Value)
	if err == nil {
		rec.Spec, err = unpack(rec.Packed)
	}
	if err != nil {
		return Revision{Number: number, Summary: "cannot be read: " + err.Error()}, nil
	}
	rec.Number = number
	return rec.Revision, nil
}

// Readable reports whether the spec could be decoded.
func (r Revision) Readable() bool { return r.Spec.Fleet.Name != "" }

// List returns the revisions, oldest first. The last is the current spec.
func List(ctx context.Context, c *consul.Client, now fleet.Spec) ([]Revision, error) {
	keys := fleet.KeysOf(now.Fleet.Name)
	all, err := numbers(ctx, c, keys)
	if err != nil {
		return nil, err
	}
	var list []Revision
	var last Revision
	for _, n := range all {
		if last, err = read(ctx, c, keys, n); err != nil {
			return nil, err
		}
		list = append(list, last)
	}
	if r, differs := last.next(now); differs {
		list = append(list, r)
	}
	return list, nil
}

// next returns spec as the revision after r, and whether it differs.
func (r Revision) next(spec fleet.Spec) (Revision, bool) {
	lines := specdiff.DiffSpecs(r.Spec, spec)
	return Revision{Number: r.Number + 1, Summary: summary(lines), Spec: spec}, len(lines) > 0
}

// maxSummaryItems is how many differences a summary names.
const maxSummaryItems = 4

func summary(lines []specdiff.Line) string {
	var items []string
	for _, l := range lines[:min(len(lines), maxSummaryItems)] {
		items = append(items, l.Group+" "+cmp.Or(l.Key, l.To))
	}
	if more := len(lines) - len(items); more > 0 {
		items = append(items, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(items, ", ")
}

// Record records that next replaced before at the given Consul index. Only next's Spec, At, By and
// Command are used. If the spec has changed again since, the later writer records both.
func Record(ctx context.Context, c *consul.Client, before fleet.Spec, next Revision, index uint64) error {
	keys := fleet.KeysOf(next.Spec.Fleet.Name)
	all, err := numbers(ctx, c, keys)
	var last Revision
	if err == nil && len(all) > 0 {
		last, err = read(ctx, c, keys, all[len(all)-1])
	}
	if err != nil {
		return err
	}
	for _, r := range []Revision{{Spec: before}, next} {
		created, differs := last.next(r.Spec)
		if !differs || !r.Readable() {
			continue
		}
		created.At, created.By, created.Command = r.At, r.By, r.Command
		all = append(all, created.Number)
		old := all[:min(max(0, len(all)-MaxRevisions), MaxRevisions)]
		if err := write(ctx, c, keys, created, index, old); errors.Is(err, consul.ErrConflict) {
			return nil
		} else if err != nil {
			return err
		}
		last, all = created, all[len(old):]
	}
	return nil
}

func write(ctx context.Context, c *consul.Client, keys fleet.Keys, r Revision, index uint64, old []int) error {
	packed, err := pack(r.Spec)
	if err != nil {
		return err
	}
	value, err := records.Encode(record{Format: fleet.Format, Revision: r, Packed: packed})
	if err != nil {
		return err
	}
	ops := []consul.Op{consul.CheckIndex(keys.Spec(), index), consul.Create(keyOf(keys, r.Number), value)}
	for _, n := range old {
		ops = append(ops, consul.Delete(keyOf(keys, n)))
	}
	_, err = c.Txn(ctx, ops...)
	return err
}

func pack(spec fleet.Spec) ([]byte, error) {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	err := errors.Join(json.NewEncoder(z).Encode(spec), z.Close())
	return b.Bytes(), err
}

func unpack(packed []byte) (spec fleet.Spec, err error) {
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return spec, err
	}
	err = json.NewDecoder(io.LimitReader(z, maxUnpackedSize)).Decode(&spec)
	return spec, err
}

// CreatedBy returns the command that last added a group to the spec, or "" if that is older than the history.
func CreatedBy(list []Revision, group string) string {
	for i := len(list) - 1; i >= 0; i-- {
		if _, has := list[i].Spec.Group(group); !has {
			continue
		}
		if list[i].Number == 1 {
			return list[i].Command
		}
		if i > 0 && list[i-1].Readable() {
			if _, had := list[i-1].Spec.Group(group); !had {
				return list[i].Command
			}
		}
	}
	return ""
}
