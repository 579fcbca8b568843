package metrics

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// LabelFsync labels the disk probe, the package's only side effect.
const LabelFsync effect.Label = "agent: time a write to a server's disk"

const block = 4096

// prober times one disk write at a time in the background, so that a hung disk does not block
// polling. Such a write cannot be canceled, so nothing waits for the last goroutine.
type prober struct {
	began time.Time
	// ended is nil while no write is under way.
	ended chan probe
	// failed is the error of the last write.
	failed error
}

type probe struct {
	took time.Duration
	err  error
}

// sample returns the duration of the last write and starts another. If the write is still running,
// it returns the time so far.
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
			f, err := os.OpenFile(m.Dir, os.O_WRONLY|osdep.OTmpfile, 0o600) // unnamed, so never left behind
			if errors.Is(err, errors.ErrUnsupported) {
				if f, err = os.CreateTemp(m.Dir, ".fsync"); err == nil {
					_ = os.Remove(f.Name()) // at worst an empty file remains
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
