package data

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/importer"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// ImportRequest is the request of [Import].
type ImportRequest struct {
	Group string
	// From is the source's address, or the path of a data file. It is empty to cut over a running import.
	From         string
	PasswordFile string
	// These configure TLS for the source.
	CAFile, ClientCert, ClientKey, ServerName string
	// Overwrite repeats the group's name to confirm that its data may be deleted.
	Overwrite string
	// CutOver finishes the import as How describes. PauseGiven is set if How.Pause is not the default.
	CutOver    bool
	How        importer.CutOver
	PauseGiven bool
	// MoveProxies makes the proxies serve the source's addresses from the group. Yes skips its confirmation.
	MoveProxies, Yes bool
	// Console and Environment apply if From is a file.
	Console
	Environment StoreEnvironment
}

func (r ImportRequest) validate() error {
	switch {
	case r.From == "" && !r.CutOver:
		return admin.Usagef("specify the source with --from, or finish a running import with --cut-over")
	case r.Overwrite != "" && r.Overwrite != r.Group:
		return admin.Usagef("--overwrite %q does not match the group %q; nothing was changed", r.Overwrite, r.Group)
	case r.How.Pause < time.Millisecond:
		return admin.Usagef("--pause is %s; it must be a positive duration, such as 2s", r.How.Pause)
	case !r.CutOver && (r.How.WritersStopped || r.PauseGiven):
		return admin.Usagef("--pause and --writers-stopped require --cut-over")
	case r.MoveProxies && (r.From == "" || !r.CutOver || r.How.WritersStopped):
		return admin.Usagef("--move-proxies requires --from and --cut-over, and cannot be used with --writers-stopped")
	}
	return nil
}

// ImportResult is what `import -o json` writes.
type ImportResult struct {
	Group string `json:"group"`
	importer.Result
}

// ImportOutcome has one field set: for a running source, or for a file, which is restored.
type ImportOutcome struct {
	Imported *ImportResult
	Restored *RestoreResult
}

// Import copies the keys of a running Redis or a file into a group.
func Import(ctx context.Context, c *admin.Client, r ImportRequest, ui admin.UI) (outcome ImportOutcome, err error) {
	s := c.Begin("import", ui)
	defer s.End(&err)
	if err := r.validate(); err != nil {
		return outcome, err
	}
	isFile, err := r.namesAFile(r.From)
	if err != nil {
		return outcome, err
	}
	if isFile && r.MoveProxies {
		return outcome, admin.Usagef("--move-proxies needs a running group as the source, not a file")
	}
	if isFile {
		outcome.Restored, err = runRestore(ctx, s,
			RestoreRequest{BackupLocation: BackupLocation{Group: r.Group, Environment: r.Environment},
				Inputs: []string{r.From}, Overwrite: r.Overwrite, Console: r.Console})
		return outcome, err
	}
	from, err := r.source()
	if err != nil {
		return outcome, err
	}
	g, err := s.OpenGroup(ctx, r.Group)
	if err != nil {
		return outcome, err
	}
	var result importer.Result
	if r.From == "" {
		result, err = importer.RequestCutOver(ctx, g.Servers, r.How)
	} else {
		result, err = importKeys(ctx, s, r, g, from)
	}
	if err == nil {
		outcome.Imported = &ImportResult{r.Group, result}
	}
	return outcome, err
}

func importKeys(ctx context.Context, s *admin.Session, r ImportRequest, g admin.LiveGroup, from importer.From) (importer.Result, error) {
	group, begun := g.Spec.Name, false
	step := s.Steps()
	o := importer.Options{From: from, To: g.Servers, Overwrite: r.Overwrite != "", Progress: s.UI.Progress, Step: step,
		Begun: func(ctx context.Context) error {
			err := s.RecordEvent(ctx, group, "import started", "from "+from.String())
			begun = err == nil
			return err
		}}
	defer keycopy.CollectLessOften()()
	o.DownAfter = downAfter(g.Spec)
	if r.CutOver {
		o.CutOver = &r.How
	}
	source, err := closureOf(ctx, s, r, g, o)
	switch {
	case err != nil:
		err = nothingChanged(err)
	case source == nil:
	case source.source.Record.Cutover.Phase.Closes():
		return source.finishInterrupted(ctx, g, from)
	case r.MoveProxies:
		o.Closure, err = source, source.checkProxyMove(ctx, g, r.Yes)
	default:
		o.Closure = source
	}
	if err != nil {
		return importer.Result{}, err
	}
	end, err := s.BeginCopy(ctx, fleet.OperationImport, group)
	if err != nil {
		return importer.Result{}, nothingChanged(err)
	}
	result, err := importer.Run(ctx, o)
	end(err, begun)
	switch {
	case errors.Is(err, importer.ErrInDoubt):
		return result, admin.WithCode(admin.ExitUnreachable, err)
	case errors.Is(err, importer.ErrNotEmpty):
		return result, fmt.Errorf("%w; nothing was changed; to remove them, add: --overwrite %s", err, group)
	case err != nil && !begun:
		return result, nothingChanged(err)
	case errors.Is(err, context.Canceled):
		return result, fmt.Errorf("the import was interrupted before the cutover; the source is still serving; to start over, add: --overwrite %s", group)
	case err != nil:
		return result, fmt.Errorf("%w; the source is still serving; to start over, add: --overwrite %s", err, group)
	}
	if err := s.RecordEvent(ctx, group, "import completed: "+text.Count(int(result.Keys), "key"), "from "+from.String()); err != nil {
		result.Warnings = append(result.Warnings, "cannot record the import in the event history: "+err.Error())
	}
	return result, nil
}
