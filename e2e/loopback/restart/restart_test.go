//go:build integration

package restart

import "testing"

func TestRollingRestartNeedsNoFullSync(t *testing.T) {
	t.Parallel()
	newRig(t, sentinel).checkRollingRestart()
}
