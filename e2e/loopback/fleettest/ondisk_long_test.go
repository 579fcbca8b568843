//go:build long

package fleettest

import (
	"fmt"
	"os"
	"strconv"
	"testing"
)

// dataRounds returns REDFLEET_ROUNDS, or 3. Tests repeat because the promoted replica and the
// timing of a kill vary.
func dataRounds() int {
	if n, err := strconv.Atoi(os.Getenv("REDFLEET_ROUNDS")); err == nil {
		return n
	}
	return 3
}

func TestKilledInTheFirstRewriteLong(t *testing.T) {
	for name, edit := range bothTopologies() {
		for round := range dataRounds() {
			t.Run(fmt.Sprintf("%s %d", name, round+1), func(t *testing.T) {
				t.Parallel()
				killedInTheFirstRewrite(t, edit)
			})
		}
	}
}

func TestKilledAfterASyncLong(t *testing.T) {
	for round := range dataRounds() {
		t.Run(fmt.Sprint(round+1), func(t *testing.T) {
			t.Parallel()
			killedAfterASync(t)
		})
	}
}
