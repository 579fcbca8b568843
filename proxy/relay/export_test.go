package relay

import "time"

// SetWait changes Limits.Wait, so that a test's setup does not race a short limit.
func (r *Relay) SetWait(d time.Duration) {
	r.post(func() { r.Limits.Wait = d })
	r.Stats() // waits until it is applied
}
