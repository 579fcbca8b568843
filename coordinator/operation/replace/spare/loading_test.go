package spare

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestLoadingServerWithoutAgentIsNotDead(t *testing.T) {
	state := withDead(3, "n3")
	assesstest.Redis(state, "n1").Redis.Peers = []fleet.PeerProbe{
		{Addr: assesstest.Server("n3"), Error: "PING: LOADING Redis is loading the dataset in memory"}}
	if got := outcome(state); !strings.Contains(got, "still respond") {
		t.Error(got)
	}
}
