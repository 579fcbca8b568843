package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/recovery"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// recoverTimeout bounds the writes in case Consul stops responding.
const recoverTimeout = 2 * time.Minute

// RecoverRequest is the request of [Recover].
type RecoverRequest struct {
	// Spec is a file to use instead of the rebuilt spec. SpecOut is a file that receives the rebuilt spec.
	Spec, SpecOut string
	// Without lists the nodes that are permanently lost.
	Without []string
	admin.Confirmation
}

// RecoveryPreview shows what the agents offer, and what a recovery would write.
type RecoveryPreview struct{ recovery.Document }

// Recover rebuilds lost Consul records from the agents' local state.
func Recover(ctx context.Context, c *admin.Client, r RecoverRequest, ui admin.UI) (_ *recovery.Document, err error) {
	s := c.Begin("recover", ui)
	defer s.End(&err)
	o, err := r.options(ctx, c.Target)
	if err != nil {
		return nil, err
	}
	s.Fleet = o.Fleet
	found, err := recovery.Plan(ctx, o)
	if err != nil {
		return nil, err
	}
	doc := found.Document(o.Fleet)
	if err := ui.Show(RecoveryPreview{doc}); err != nil {
		return nil, err
	}
	if len(doc.Refused) > 0 {
		return &doc, errors.New("nothing was written: the reported problems prevent recovery")
	}
	if err := r.specOutFree(found); err != nil {
		return nil, err
	}
	warn(s, recovery.OperationsLost)
	warn(s, doc.Unfinished()...)
	if s.Confirm(ctx, r.Yes, "Write these records?") != nil {
		return &doc, admin.WithCode(admin.ExitPending, errors.New("nothing was written; use --yes to skip the confirmation prompt"))
	}
	if err := r.writeSpec(found); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	if err := recovery.Write(ctx, o, found); errors.Is(err, recovery.ErrLocked) || errors.Is(err, recovery.ErrChanged) {
		return nil, admin.WithCode(admin.ExitLocked, err)
	} else if err != nil {
		return nil, err
	}
	doc.Written = true
	if o.Spec == nil {
		s.Progressf("backup settings cannot be recovered from agents: if your spec has [group.backup], " +
			"apply it again, or no backups will run")
	}
	return &doc, nil
}

func (r RecoverRequest) options(ctx context.Context, target admin.Target) (recovery.Options, error) {
	o := recovery.Options{Without: r.Without, Who: "redfleet recover", Effects: effect.New(nil), Now: time.Now}
	var err error
	if o.Fleet, err = target.FleetName(); err != nil {
		return o, err
	}
	if o.Key, err = target.FleetKey(ctx); err != nil {
		return o, err
	}
	if r.Spec != "" {
		spec, _, err := specfile.ReadSpec(r.Spec)
		if err != nil {
			return o, err
		}
		text, err := textfile.Read(r.Spec)
		if err != nil {
			return o, err
		}
		o.UnnamedLevels, o.OmittedPorts = specfile.OmittingDurability(text), specfile.OmittedPorts(text)
		if spec.Fleet.Name != o.Fleet {
			return o, admin.Usagef("%s is the spec of fleet %q, not of %q", r.Spec, spec.Fleet.Name, o.Fleet)
		}
		o.Spec = &spec
	}
	o.Client, err = target.Consul()
	return o, err
}

// specOutFree fails if --spec-out exists, unless an interrupted run left the same content.
func (r RecoverRequest) specOutFree(found recovery.Finding) error {
	if r.SpecOut == "" {
		return nil
	}
	there, err := os.ReadFile(r.SpecOut)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if text, errText := specfile.SpecText(found.Spec.Spec); err == nil && errText == nil && bytes.Equal(there, text) {
		return nil
	}
	return fmt.Errorf("%s already exists; choose another file for --spec-out", r.SpecOut)
}

// writeSpec writes the rebuilt spec to --spec-out, if set.
func (r RecoverRequest) writeSpec(found recovery.Finding) error {
	if r.SpecOut == "" {
		return nil
	}
	text, err := specfile.SpecText(found.Spec.Spec)
	if err != nil {
		return err
	}
	return renameio.WriteFile(r.SpecOut, text, 0o644)
}
