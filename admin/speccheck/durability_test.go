package speccheck

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestDurabilityWarnings(t *testing.T) {
	t.Parallel()
	const spec = "[fleet]\nname = 'shop'\n[[group]]\nname = 'main'\nnodes = ['n1', 'n2', 'n3']\n" +
		"durability = %q\nconfig = { %s }\n"
	for _, c := range []struct{ level, config, want string }{
		{"synchronous", "slave-ignore-maxmemory = false", `overrides it with "yes"`},
		{"acknowledged", "replica-ignore-maxmemory = 'no'", `overrides it with "yes"`},
		{"bounded", "replica-ignore-maxmemory = 'no'", ""},
		{"synchronous", "key-load-delay = 10, rdb-key-save-delay = 10", ""},
		{"synchronous", "of-a-newer-engine = 1", "does not know whether"},
	} {
		noEngine := Options{RedisServer: t.TempDir() + "/none"}
		r, err := Text(t.Context(), "fleet.toml", fmt.Appendf(nil, spec, c.level, c.config), noEngine)
		errtest.Must(t, err)
		if !r.OK() || (c.want == "") != (len(r.Warnings) == 0) || !strings.Contains(fmt.Sprint(r.Warnings), c.want) {
			t.Errorf("%+v: errors %v, warnings %v", c, r.Errors, r.Warnings)
		}
	}
}
