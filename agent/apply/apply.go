// Package apply executes the steps planned by package converge. Each side effect runs under a label
// (package effect). An interrupted step is planned and executed again from the observed state
// (promise resumable).
package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/safefile"
	"github.com/redfleet/redfleet/templates"
)

// Starter is the part of the agent's Supervisor that starts, stops and retires units.
type Starter interface {
	Start(ctx context.Context, u fleet.Unit) error
	Stop(ctx context.Context, name fleet.InstanceID) error
	Retire(ctx context.Context, name fleet.InstanceID) error
}

// Applier executes steps on one node.
type Applier struct {
	Node      string
	DataDir   string
	Bind      []string
	Engines   map[string]engine.Engine
	Templates *templates.Set
	Store     *state.Store
	Starter   Starter
	// Hosts are the node's address and hostname, for certificates.
	Hosts []string
	// Beside lists the engines installed alongside the system's, newest first.
	Beside []engine.Engine
	// ModulesDir is the agent's setting.
	ModulesDir string
	// InContainer is set if any start may find another engine, because the image has changed.
	InContainer bool
	// Adopter is nil without systemd.
	Adopter Adopter
	// SharesAOF, if set, reports whether another server in an adopted server's directory has that appendfilename.
	SharesAOF func(ctx context.Context, of fleet.Origin, name string) (bool, error)
	// UnitsFence is set if server units run the boot fence. Only the fence then writes redis.conf
	// and records the start, because two writers of the role could race.
	UnitsFence bool
	// Owner owns the instance directories. If nil, the agent's user does.
	Owner *Owner
	// Journal sends instance logs to the journal. Otherwise they go to a file in LogDir or, if that
	// is empty, in the instance directory.
	Journal bool
	LogDir  string
	Effects effect.Runner
	// Network connects to instances on other nodes.
	Network redis.Network

	// settings and defaults cache the results of normalized and engineDefaults.
	settings map[string]map[string]engine.Setting
	defaults map[string]map[string]string
}

// Owner is the user that runs the instances.
type Owner struct{ UID, GID int }

// Target is the instance that a step acts on.
type Target struct {
	Goal     fleet.InstanceGoal
	Password secret.Password
	Rotated  Rotated
	// Issuer is nil in a group that has never had TLS.
	Issuer *pki.Issuer
	// Network connects to the group's instances.
	Network redis.Network
	// Redis or Sentinel is the instance's connection, or nil while it is down.
	Redis    *redis.Server
	Sentinel *redis.SentinelClient
}

// owner returns the owner of the target's roles at a step. A server that joins a promoted cluster is still detached.
func (t Target) owner(s site.Step) roles.Owner {
	return roles.OwnerOf(&t.Goal, s.Memory.Detached && !s.Memory.Joins)
}

// Dir returns an instance's directory.
func Dir(dataDir string, id fleet.InstanceID) string { return filepath.Join(dataDir, string(id)) }

// identityFile holds the ID of the group that owns a directory's data.
const identityFile = "identity"

// Identity returns the group ID in an instance's directory, or "" if there is none.
func Identity(dataDir string, id fleet.InstanceID) (string, error) {
	b, err := safefile.Read(filepath.Join(Dir(dataDir, id), identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("cannot read the identity of %s: %w", id, err)
	}
	return string(b), nil
}

// Do executes one step.
func (a *Applier) Do(ctx context.Context, s converge.Step, t Target) error {
	switch s.Kind {
	case converge.Install:
		if err := a.restoreSocket(ctx, t); err != nil { // first, because the step is not repeated once the directory exists
			return err
		}
		return a.install(ctx, t)
	case converge.StartRedis:
		return a.startRedis(ctx, s, t)
	case converge.StartSentinel:
		return a.startSentinel(ctx, s, t)
	case converge.Retire:
		return a.retire(ctx, t)
	case converge.Release:
		return a.release(ctx, s, t)
	case converge.Renumber:
		return a.renumber(ctx, s, t)
	case converge.Repoint:
		return a.repoint(ctx, s, t)
	case converge.SetPasswords:
		return a.setPasswords(ctx, s, t)
	case converge.AddPassword:
		return a.addPassword(ctx, t)
	case converge.SetTLS:
		return a.setTLS(ctx, s, t)
	case converge.EndClear:
		return a.closePlaintext(ctx, s, t)
	case converge.EndStranded:
		return a.endStranded(ctx, t)
	case converge.Restart:
		return a.restart(ctx, t)
	case converge.EndSyncLoop:
		return a.endSyncLoop(ctx, s, t)
	case converge.SetEngine:
		return a.setEngine(ctx, t)
	case converge.GiveWay, converge.Move, converge.MaskOrigin:
		return a.adopt(ctx, s, t)
	case converge.LeaveShared, converge.ForgetShared:
		return a.leaveShared(ctx, s, t)
	case converge.ForSite:
		return t.owner(s.Site).Guard(roles.SiteChange, func(ctx context.Context) error { return a.forSite(ctx, s.Site, t) })(ctx)
	case converge.Promote:
		return a.promote(ctx, s, t)
	case converge.Meet, converge.ForgetNode, converge.Replicate, converge.ResetReplica:
		return a.repairCluster(ctx, s, t)
	default:
		return a.runOnLiveInstance(ctx, s, t)
	}
}

func (a *Applier) install(ctx context.Context, t Target) error {
	dir := Dir(a.DataDir, t.Goal.ID)
	err := a.Effects.Do(ctx, LabelFolder, func(context.Context) error {
		if err := a.inherit(t.Goal); err != nil {
			return err
		}
		if err := os.MkdirAll(dir, 0o700); err != nil || a.Owner == nil {
			return err
		}
		// The parent is owned by root, so dir cannot be a planted symlink.
		return errors.Join(os.Lchown(dir, a.Owner.UID, a.Owner.GID), checkSearchable(a.DataDir))
	})
	if err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelIdentity, func(context.Context) error {
		return safefile.Write(filepath.Join(dir, identityFile), []byte(t.Goal.GroupID), 0o600)
	})
}

// checkSearchable returns an error unless dir and its ancestors are world-searchable, as the instance user
// needs.
func checkSearchable(dir string) error {
	for ; dir != "/"; dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		if err != nil {
			return err
		}
		if info.Mode().Perm()&0o001 == 0 {
			return fmt.Errorf("the user that runs the instances cannot traverse %s (mode %04o): chmod o+x %s",
				dir, info.Mode().Perm(), escape.Shell(dir))
		}
	}
	return nil
}

// updateMemory updates an instance's persistent state, stored outside its directory.
func (a *Applier) updateMemory(ctx context.Context, id fleet.InstanceID, edit func(*converge.Memory)) error {
	return a.Effects.Do(ctx, LabelRemember, func(context.Context) error {
		_, err := state.UpdateInstance(a.Store, id, edit)
		return err
	})
}
