package vitals

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/effect"
)

// LabelFsync is the one effect of measuring.
const LabelFsync effect.Label = "agent: time a write to a server's disk"

const block = 4096

// prober times one write after the other beside the agent's looks, which a disk that hangs is not to hold up. The
// kernel does not give such a write back, so nobody waits for the last one: it ends by itself.
type prober struct {
	began time.Time
	// ended is nil while no write is under way.
	ended chan probe
	// failed is the error of the last one.
	failed error
}

type probe struct {
	took time.Duration
	err  error
}

// sample is how long the last write took, or has taken so far, and begins the next one.
func (p *prober) sample(ctx context.Context, m *Meter) (took time.Duration, known bool) {
	if known = p.ended != nil; known {
		select {
		case last := <-p.ended:
			took, p.failed = last.took, last.err
		default:
			return m.Now().Sub(p.began), true
		}
	}
	began, ended := m.Now(), make(chan probe, 1)
	p.began, p.ended = began, ended
	go func() {
		err := m.Effects.Do(ctx, LabelFsync, func(context.Context) error {
			f, err := os.OpenFile(m.Dir, os.O_WRONLY|unix.O_TMPFILE, 0o600) // it has no name, and so is never left behind
			if errors.Is(err, errors.ErrUnsupported) {
				if f, err = os.CreateTemp(m.Dir, ".fsync"); err == nil {
					_ = os.Remove(f.Name()) // it is empty
				}
			}
			if err != nil {
				return err
			}
			_, err = f.Write(make([]byte, block))
			return errors.Join(err, f.Sync(), f.Close())
		})
		ended <- probe{m.Now().Sub(began), err}
	}()
	return took, known
}

// freeDisk is what a process of another user than root can still write to a folder.
func freeDisk(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fmt.Errorf("looking at the file system of %s: %w", dir, err)
	}
	return int64(st.Bavail) * st.Bsize, nil
}
