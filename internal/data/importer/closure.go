package importer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// Closure records a cutover in the state of a source that is a group of the target's fleet.
type Closure interface {
	// Prepare is called before the write pause. stored means that from now on a server that restarts or is promoted
	// refuses writes, so only the running masters are left to close.
	Prepare(ctx context.Context, pause time.Duration) (stored bool, _ error)
	// HoldProxies makes the master's proxies hold their commands, for at most d or until release is called.
	HoldProxies(ctx context.Context, master fleet.Addr, d time.Duration) (release func())
	// Commit is called once the masters refuse writes and the target has them all. It completes result.
	Commit(ctx context.Context, result *Result) error
	// Undo cancels a Prepare, whether or not that succeeded.
	Undo(ctx context.Context)
}

// ErrInDoubt means that the cutover may be committed, so the source must stay closed.
var ErrInDoubt = errors.New("the outcome of the cutover is not known yet")

// markPrefix begins the text with which an import marks its target.
const markPrefix = "an import from "

// cutOverGroup cuts over from a source with a Closure.
func (a *attempt) cutOverGroup(ctx context.Context, pause time.Duration) (err error) {
	if _, err := a.checkFences(ctx); err != nil {
		return err
	}
	lasting := context.WithoutCancel(ctx)
	defer func() {
		if err != nil && !errors.Is(err, ErrInDoubt) {
			a.Closure.Undo(lasting)
		}
	}()
	stored, err := a.Closure.Prepare(ctx, pause)
	if err != nil {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	if err := a.catchUp(ctx, pause/4); err != nil {
		return err
	}
	was, err := a.checkFences(ctx)
	if err != nil {
		return err
	}
	release := a.Closure.HoldProxies(ctx, a.sources[0].Master, 2*pause)
	if err := a.pauseAndResume(ctx, pause, was); err != nil {
		release()
		return err
	}
	if stored {
		for _, s := range a.sources {
			for _, addr := range s.Replicas {
				a.result.Fenced = append(a.result.Fenced, addr.String())
			}
		}
	} else {
		a.fenceReplicas(lasting)
	}
	if err = a.Closure.Commit(lasting, &a.result); err != nil && !errors.Is(err, ErrInDoubt) {
		a.result.Fenced = []string{}
		a.unfence(lasting, was)
		release()
	}
	return err
}

// Master identifies a master of a source.
type Master struct {
	Addr fleet.Addr
	// ReplID is empty if the server did not report it.
	ReplID string
}

// FirstMaster returns the master of the source's first shard.
func FirstMaster(ctx context.Context, from From, how *CutOver) (Master, error) {
	i := &importer{Options: Options{From: from, CutOver: how}}
	found, err := i.find(ctx)
	if err != nil {
		return Master{}, describe(fmt.Errorf("source: %w", err))
	}
	info, _ := infoOf(ctx, i.known.Network.Source(found[0].Master, i.known.Password)) // Run explains a failure
	return Master{found[0].Master, info["master_replid"]}, nil
}

// Unmark completes an import that was interrupted after its cutover was committed. It reports whether the group was
// still marked as incomplete, and returns its key count.
func Unmark(ctx context.Context, from From, group shards.Servers) (marked bool, keys int64, _ error) {
	found, err := group.Find(ctx)
	if err != nil {
		return false, 0, err
	}
	user, password := group.Network.NamedLogin(group.Password)
	to, err := keycopy.OpenShards(ctx, found, keycopy.Server{User: user, Password: password, Dialer: group.Network.Dialer})
	if err != nil {
		return false, 0, err
	}
	defer to.Close()
	if err := to.Claim(ctx, "unmark"); err != nil {
		return false, 0, err
	}
	mark, err := to.Marked(ctx)
	if marked = strings.HasPrefix(mark, markPrefix+from.String()+","); marked {
		err = to.Mark(ctx, "")
	}
	if err != nil {
		return false, 0, err
	}
	count, err := to.Count(ctx)
	return marked, count.Keys, err
}
