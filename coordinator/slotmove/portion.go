package slotmove

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Portion bounds what moves at once.
type Portion struct {
	Slots int
	Keys  int64
}

// Batch bounds the slots that are open at once. Under a throttle they hold the keys of a tenth of a second, so that the
// waits fall between two batches.
func Batch(keysPerSecond int) Portion {
	p := Portion{Slots: 64, Keys: 4096}
	if keysPerSecond > 0 {
		p.Keys = min(p.Keys, int64(keysPerSecond)/10+1)
	}
	return p
}

// Chunk bounds the slots that the engine moves whole, after so many failures. Where it is not ok they go key by key: the
// engines know no throttle.
func Chunk(r fleet.ClusterRequest, failures int) (_ Portion, ok bool) {
	if r.ByKeys || r.KeysPerSecond > 0 {
		return Portion{}, false
	}
	switch failures + r.Failures/2 {
	case 0:
		return Portion{Slots: 1024, Keys: 200_000}, true
	case 1:
		return Portion{Slots: 128, Keys: 25_000}, true
	}
	return Portion{}, false
}

// Of takes the lowest slots that fit, and one at least.
func (p Portion) Of(slots fleet.Slots, counts map[int]int64) (_ fleet.Slots, keys int64) {
	n := 0
	for slot := range slots.Lowest(p.Slots).All() {
		if n > 0 && keys+counts[slot] > p.Keys {
			break
		}
		n, keys = n+1, keys+counts[slot]
	}
	return slots.Lowest(n), keys
}

// The source serves nobody while it sends, so one command takes few keys and bytes.
const (
	sendKeys  = 100
	sendBytes = 1 << 20
)

// Send is how many of the keys go in the next command: one at least.
func Send(keys []string, size func(key string) int64) (n int, bytes int64) {
	for _, key := range keys[:min(len(keys), sendKeys)] {
		if n > 0 && bytes+size(key) > sendBytes {
			break
		}
		n, bytes = n+1, bytes+size(key)
	}
	return n, bytes
}

// Due is the time that so many keys have to take.
func Due(keys int64, keysPerSecond int) time.Duration {
	if keysPerSecond == 0 {
		return 0
	}
	return time.Duration(keys) * time.Second / time.Duration(keysPerSecond)
}

// Tally is what one job found and did.
type Tally struct {
	// Slots are done, of Of.
	Slots, Of int
	// Found are the keys that had to move when it began; Keys and Bytes have moved since.
	Found, Keys, Bytes int64
	Took               time.Duration
	// Evicted are the keys that the targets evicted meanwhile.
	Evicted int64
}

// After is the progress after a job. The time left goes by keys, or by slots where those are further behind.
func (t Tally) After(was fleet.SlotProgress) fleet.SlotProgress {
	p := fleet.SlotProgress{Slots: t.Slots, Of: t.Of, Bytes: was.Bytes + t.Bytes, Took: was.Took + fleet.Duration(t.Took.Round(time.Millisecond))}
	p.Keys, p.Evicted = was.Keys+t.Keys, was.Evicted+t.Evicted
	p.KeysOf = max(cmp.Or(was.KeysOf, t.Found), p.Keys)
	if p.Slots < p.Of {
		left := max(rest(int64(p.Slots), int64(p.Of)), rest(p.Keys, p.KeysOf))
		p.Left = fleet.Duration(time.Duration(left * float64(p.Took)).Round(time.Second))
	}
	return p
}

// rest is what is left for each one that is done.
func rest(done, of int64) float64 {
	if done == 0 {
		return 0
	}
	return float64(of-done) / float64(done)
}
