package agent

import (
	"os"
	"strings"
)

// machineID returns the host's machine-id(5), or "" if there is none.
func machineID() string {
	b, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}
