package daemon

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specfile"
)

func TestUnknownVariablesAreReported(t *testing.T) {
	for variable, want := range map[string]string{
		"REDFLEET_DATADIR=/data":                 "did you mean REDFLEET_DATA_DIR?",
		"REDFLEET_CONSUL_ADDR=store:8500":        "did you mean REDFLEET_CONSUL_ADDRESS?",
		"REDFLEET_PASSWORD=hidden":               "REDFLEET_PASSWORD is not a setting",
		"REDFLEET_LABELS=rack=1":                 "REDFLEET_LABELS is not a setting",
		"REDFLEET_PORT=7000":                     "REDFLEET_PORT is not a setting",
		"REDFLEET_DATA_DIR=/data":                "",
		"REDFLEET_API=https://coordinator":       "",
		"REDFLEET_PORT=tcp://10.0.0.2:8500":      "",
		"REDFLEET_PORT_8500_TCP_ADDR=10.0.0.2":   "",
		"REDFLEET_SERVICE_HOST=10.0.0.2":         "",
		"REDFLEET_CONSUL_SERVICE_PORT_HTTP=8500": "",
	} {
		t.Run(variable, func(t *testing.T) {
			name, value, _ := strings.Cut(variable, "=")
			t.Setenv(name, value)
			var out strings.Builder
			_, _ = readSettings("", &out, specfile.Source.Agent) // required settings are missing
			got := out.String()
			if strings.Contains(got, name+" is") != (want != "") || !strings.Contains(got, want) || strings.Contains(got, value) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
