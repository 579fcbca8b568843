package distro

import (
	"strings"
	"testing"
)

func TestOpenServerInProtectedMode(t *testing.T) {
	for mode, refused := range map[string]bool{"yes": true, "no": false} {
		got := strings.Join(refusedOpen(settings{}, map[string]string{"protected-mode": mode}), "; ")
		if strings.Contains(got, "protected mode") != refused || (got != "") != refused {
			t.Errorf("protected-mode %s: %q", mode, got)
		}
	}
}
