package stored

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/BurntSushi/toml"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDirectory loads the directory that `redfleet init` created, with the readers of deploy and of the daemons.
func TestDirectory(t *testing.T) {
	eachRelease(t, firstRelease, func(t *testing.T, r release) {
		r.openAll([]kind{
			{"shop/fleet.key", firstRelease, nil}, // decrypts everything in the other tests
			{"shop/fleet.toml", firstRelease, openSpecFile},
			{"shop/agent.toml", firstRelease, settings[specfile.AgentConfig]},
			{"shop/coordinator.toml", firstRelease, settings[specfile.CoordinatorConfig]},
			{"shop/hosts.toml", withHosts, openHosts},
			{"shop/.gitignore", "0.5.0", nil},
		}, r.records("directory"))
		if r.since(withHosts) && r.key.Fleet() != "shop" {
			t.Errorf("the key is of fleet %q, so deploy refuses it", r.key.Fleet())
		}
	})
}

// checkWholeTOML is checkWhole for a TOML file.
func checkWholeTOML(t *testing.T, name string, stored, today []byte) {
	t.Helper()
	var was, is map[string]any
	errtest.Must(t, toml.Unmarshal(stored, &was))
	errtest.Must(t, toml.Unmarshal(today, &is))
	checkWhole(t, name, errtest.Value(json.Marshal(was)), is)
}

func openSpecFile(r release, name string, text []byte) {
	spec, problems, err := specfile.ParseSpec(name, text)
	if err != nil {
		r.t.Fatalf("%s: %v %v", name, err, problems)
	}
	checkWholeTOML(r.t, name, text, errtest.Value(specfile.SpecText(spec)))
	r.run(nil, "spec", "check", filepath.Join(r.dir, name))
}

func settings[T any](r release, name string, text []byte) {
	var config T
	errtest.Must(r.t, specfile.ParseSettings(name, text, &config))
	checkWholeTOML(r.t, name, text, errtest.Value(toml.Marshal(config)))
}

func openHosts(r release, name string, text []byte) {
	hosts, err := specfile.ReadHosts(filepath.Join(r.dir, name))
	errtest.Must(r.t, err)
	checkWholeTOML(r.t, name, text, errtest.Value(toml.Marshal(hosts)))
}
