//go:build sim

package sim

import (
	"strings"
	"testing"
)

// killedWhile reports whether a server was killed before the schedule's fault of this kind ended.
func killedWhile(t *testing.T, schedule string, kind Kind) bool {
	t.Helper()
	during, _, _ := strings.Cut(traceFromFault(t, schedule, kind), " healed ")
	return strings.Contains(during, "ends: killed")
}

func TestReplacedMasterIsKilledWhileBlocked(t *testing.T) {
	for name, schedule := range map[string]string{
		"Sentinel":    largeDataset + "faults until=21s\nat 10s: block-redis target=master for=10s",
		"cluster":     largeDataset + "cluster nodes=3\nfaults until=25s\nat 12s: block-redis target=master other=1 for=12s",
		"synchronous": largeSynchronous + "faults until=39s\nat 4s: block-redis target=master for=34s",
	} {
		t.Run(name, func(t *testing.T) {
			if !killedWhile(t, schedule, BlockRedis) {
				t.Error("the master was not killed")
			}
		})
	}
}

func TestHungMasterIsReplacedAndKilledInTime(t *testing.T) {
	if !killedWhile(t, largeSynchronous+"faults until=13s\nat 4s: freeze-redis target=master for=8s", FreezeRedis) {
		t.Error("the master was not killed")
	}
}

func TestBlockedServerWithoutSuccessorIsKept(t *testing.T) {
	for name, schedule := range map[string]string{
		"a working synchronous master": largeSynchronous + "faults until=25s\nat 4s: block-redis target=master for=20s",
		"a replica":                    largeDataset + "faults until=21s\nat 10s: block-redis target=n2 for=10s",
		"a master without replicas": largeDataset + `faults until=23s
			at 9s: freeze-redis target=n2 for=13s
			at 9s: freeze-redis target=n3 for=13s
			at 10s: block-redis target=n1 for=10s`,
	} {
		t.Run(name, func(t *testing.T) {
			if killedWhile(t, schedule, BlockRedis) {
				t.Error("the server was killed")
			}
		})
	}
}
