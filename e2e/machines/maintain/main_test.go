//go:build e2e

package maintain

import (
	"os"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
)

func TestMain(m *testing.M) { os.Exit(machinetest.Main(m)) }
