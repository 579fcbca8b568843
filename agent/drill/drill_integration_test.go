//go:build integration

package drill

import (
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// TestKernelTakesTheRules loads the rules in a private network namespace and checks that the peers
// expire automatically.
func TestKernelTakesTheRules(t *testing.T) {
	t.Parallel()
	text := rules([]net.IP{net.ParseIP("10.0.0.2")}, []int{6379}, 3*time.Second)
	// Load twice to check that earlier rules are replaced, then wait for expiry.
	script := "nft -f - <<'E'\n" + text + "E\nnft -f - <<'E'\n" + text + "E\nnft list table inet redfleet_drill\n" +
		"for i in $(seq 300); do nft list table inet redfleet_drill | grep -q 10.0.0.2 || break; sleep 0.1; done\n" +
		"echo LATER; nft list table inet redfleet_drill"
	out, err := exec.CommandContext(t.Context(), "unshare", "-rn", "sh", "-ec", script).CombinedOutput()
	before, after, _ := strings.Cut(string(out), "LATER")
	if err != nil || !strings.Contains(before, "10.0.0.2") || strings.Contains(after, "10.0.0.2") {
		t.Errorf("%v\n%s", err, out)
	}
}
