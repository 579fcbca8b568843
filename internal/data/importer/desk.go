package importer

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// Pub/Sub channels on the group's first master, for cut-over requests and replies. They make an
// import reachable from any host, and only while it is running.
const (
	asks    = "__redfleet__:import"
	answers = "__redfleet__:imported"
)

// ask is a cut-over request. With a zero Pause, it only tests the reply channel.
type ask struct {
	ID string `json:"id"`
	CutOver
}

type answer struct {
	ID     string  `json:"id"`
	Result *Result `json:"result,omitempty"`
	Error  string  `json:"error,omitempty"`
}

// desk receives cut-over requests for an import.
type desk struct {
	master redis.Source
	// inSync is set once all keys are copied and requests are accepted.
	inSync atomic.Bool
	asked  chan ask
	stop   context.CancelFunc
	ended  chan struct{}
}

// listen subscribes to channel until the desk is closed.
func listen(ctx context.Context, group shards.Servers, master fleet.Addr, channel string, heard func(*desk, string)) *desk {
	d := &desk{master: group.Network.Source(master, group.Password), asked: make(chan ask, 1), ended: make(chan struct{})}
	ctx, d.stop = context.WithCancel(ctx)
	go func() {
		defer close(d.ended)
		_ = group.Network.Hear(ctx, master, group.Password, []string{channel}, func(_, text string) { heard(d, text) })
	}()
	return d
}

func openDesk(ctx context.Context, group shards.Servers, master fleet.Addr) (*desk, error) {
	d := listen(ctx, group, master, asks, func(d *desk, text string) {
		var a ask
		switch {
		case json.Unmarshal([]byte(text), &a) != nil:
		case !d.inSync.Load():
			d.answer(ctx, a, Result{}, errors.New("the import is still copying keys; try again when it reports that it is in sync"))
		case a.Pause <= 0:
			_, _ = d.publish(ctx, answers, answer{ID: a.ID})
		default:
			select {
			case d.asked <- a:
			default:
				d.answer(ctx, a, Result{}, errors.New("a cutover has already been requested"))
			}
		}
	})
	for range 100 {
		listeners, err := d.master.Publish(ctx, asks, "")
		if listeners > 0 {
			return d, nil
		}
		if err != nil || ctxtime.Sleep(ctx, breath) != nil {
			break
		}
	}
	d.close()
	return nil, fmt.Errorf("%w: cannot subscribe on %s", redis.ErrUnreachable, master)
}

func (d *desk) close() {
	d.stop()
	<-d.ended
	_ = d.master.Close()
}

func (d *desk) publish(ctx context.Context, channel string, message any) (int64, error) {
	text, err := json.Marshal(message)
	if err != nil {
		return 0, err
	}
	return d.master.Publish(ctx, channel, string(text))
}

func (d *desk) answer(ctx context.Context, to ask, r Result, err error) {
	a := answer{ID: to.ID, Result: &r}
	if err != nil {
		a.Result, a.Error = nil, err.Error()
	}
	_, _ = d.publish(context.WithoutCancel(ctx), answers, a) // the requester notices when the import exits
}

// Ask requests a cut-over from the group's running import and returns its result.
func Ask(ctx context.Context, group shards.Servers, how CutOver) (Result, error) {
	found, err := group.Find(ctx)
	if err != nil {
		return Result{}, err
	}
	hello, cut := ask{ID: rand.Text()}, ask{ID: rand.Text(), CutOver: how}
	heard := make(chan answer, 64)
	d := listen(ctx, group, found[0].Master, answers, func(_ *desk, text string) {
		var a answer
		if json.Unmarshal([]byte(text), &a) == nil && len(heard) < cap(heard) {
			heard <- a
		}
	})
	defer d.close()
	for next, sent, gone := hello, false, false; ; {
		listeners, err := d.publish(ctx, asks, next)
		switch {
		case err != nil:
			return Result{}, err
		case listeners == 0 && !sent:
			return Result{}, errors.New("no import into this group is running; start one with --from")
		case gone && len(heard) == 0:
			return Result{}, errors.New("the import exited without responding; check its output to see whether the cutover completed")
		}
		next, gone = hello, listeners == 0
		if a, ok := await(ctx, heard, hello.ID, cut.ID, sent); ctx.Err() != nil {
			return Result{}, context.Cause(ctx)
		} else if a.Error != "" {
			return Result{}, errors.New(a.Error)
		} else if a.Result != nil {
			return *a.Result, nil
		} else if ok {
			next, sent = cut, true
		}
	}
}

// await waits briefly for the reply to hello or, if sent is true, to cut.
func await(ctx context.Context, heard <-chan answer, hello, cut string, sent bool) (answer, bool) {
	for late := time.After(retry / 2); ; {
		select {
		case <-ctx.Done():
			return answer{}, false
		case <-late:
			return answer{}, false
		case a := <-heard:
			if sent && a.ID == cut || !sent && a.ID == hello {
				return a, true
			}
		}
	}
}
