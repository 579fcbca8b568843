package apply

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
)

// acceptedPasswords returns the passwords of the default user: validPasswords and, on a sentinel, the separate password
// with which it was adopted.
func (t Target) acceptedPasswords() []string {
	if t.Goal.Kind != fleet.KindSentinel || t.Rotated.OfSentinels.IsZero() {
		return t.validPasswords()
	}
	return append(t.validPasswords(), t.Rotated.OfSentinels.Reveal())
}

// addPassword makes an unmoved sentinel accept the group's password alongside its own. The change need not be saved,
// because the sentinel moves at its next start.
func (a *Applier) addPassword(ctx context.Context, t Target) error {
	c := t.Network.Sentinel(t.Goal.Addr, t.Rotated.OfSentinels.Reveal())
	defer func() { _ = c.Close() }()
	return a.Effects.Do(ctx, LabelAccept, func(ctx context.Context) error { return c.AcceptAlso(ctx, t.Password.Reveal()) })
}
