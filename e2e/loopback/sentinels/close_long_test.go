//go:build long

package sentinels

import (
	"fmt"
	"strings"
	"testing"
)

func TestCloseSentinelsOfOtherEnginesLong(t *testing.T) {
	for _, engine := range []string{"redis-6.2.6", "redis-8.8.0", "valkey-9.1.0"} {
		t.Run(engine, func(t *testing.T) {
			name, version, _ := strings.Cut(engine, "-")
			closeSentinels(t, fmt.Sprintf("engine = { name = %q, version = %q }", name, version), engine)
		})
	}
}
