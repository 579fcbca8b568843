package specfile

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// environment returns a Getenv for a list of NAME=VALUE, of which the last one counts.
func environment(variables string) func(string) string {
	values := map[string]string{}
	for variable := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(variable, "=")
		values[name] = value
	}
	return func(name string) string { return values[name] }
}

func TestEnvironmentOverridesTheFile(t *testing.T) {
	t.Parallel()
	base := filepath.Join(t.TempDir(), "agent.toml")
	write(t, base, "fleet = 'shop'\nnode = 'base'\nzone = 'a'\n[consul]\nserver_name = 'store'\n")
	got, err := Source{File: base, Getenv: environment(`REDFLEET_NODE=n1 REDFLEET_ADDRESS=10.0.0.1 REDFLEET_ZONE=
		REDFLEET_BIND=10.0.0.1,127.0.0.1 REDFLEET_HTTPS=true REDFLEET_RESTART_LIMIT=0
		REDFLEET_CONSUL_ADDRESS=https://store:8500 REDFLEET_PORT=tcp://10.0.0.2:8500 REDFLEET_LABELS=x`)}.Agent()
	want := AgentConfig{
		Fleet: "shop", Node: "n1", Address: "10.0.0.1", Zone: "a", Bind: []string{"10.0.0.1", "127.0.0.1"}, HTTPS: true,
		RestartLimit: new(0), Consul: ConsulConfig{Address: "https://store:8500", ServerName: "store"},
	}
	if d := cmp.Diff(want.WithDefaults(), got); err != nil || d != "" {
		t.Errorf("error %v (-want +got):\n%s", err, d)
	}
	proxy, err := Source{Getenv: environment("REDFLEET_FLEET=shop REDFLEET_NAME=p REDFLEET_ADDRESS=10.0.0.1 " +
		"REDFLEET_WAIT=3s REDFLEET_IN_DOUBT=close")}.Proxy("")
	if err != nil || proxy.Wait != fleet.Duration(3*time.Second) || proxy.InDoubt != InDoubtClose {
		t.Errorf("the proxy's settings are %+v, %v", proxy, err)
	}
}

func TestProblemsNameTheVariable(t *testing.T) {
	t.Parallel()
	for _, bad := range []string{
		"REDFLEET_NODE=", "REDFLEET_ADDRESS=host", "REDFLEET_PRIORITY=high", "REDFLEET_HTTPS=maybe",
		"REDFLEET_BIND=0.0.0.0,x", "REDFLEET_RESTART_LIMIT=-1", "REDFLEET_CONSUL_TOKEN_FILE=relative",
		`REDFLEET_NODE="n1"`, `REDFLEET_DATA_DIR="/data"`,
	} {
		_, err := Source{Getenv: environment("REDFLEET_FLEET=shop REDFLEET_NODE=n1 REDFLEET_ADDRESS=10.0.0.1 " + bad)}.Agent()
		if name, _, _ := strings.Cut(bad, "="); err == nil || !strings.HasPrefix(err.Error(), "environment: "+name+": ") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestWhitespaceAroundVariables(t *testing.T) {
	t.Parallel()
	values := map[string]string{
		"REDFLEET_FLEET": "shop\n", "REDFLEET_NODE": " n1", "REDFLEET_ADDRESS": "10.0.0.1\r", "REDFLEET_DATA_DIR": "/data ",
		"REDFLEET_PRIORITY": "7 ", "REDFLEET_BIND": "10.0.0.1, 127.0.0.1", "REDFLEET_LOG_LEVEL": " ",
	}
	got, err := Source{Getenv: func(name string) string { return values[name] }}.Agent()
	want := AgentConfig{
		Fleet: "shop", Node: "n1", Address: "10.0.0.1", DataDir: "/data", Priority: 7, Bind: []string{"10.0.0.1", "127.0.0.1"},
	}
	if d := cmp.Diff(want.WithDefaults(), got); err != nil || d != "" {
		t.Errorf("error %v (-want +got):\n%s", err, d)
	}
}

func TestKeyInAVariableIsNotPrinted(t *testing.T) {
	t.Parallel()
	for variable, key := range map[string]string{
		"REDFLEET_KEY_FILE":        "# the fleet key\nAGE-SECRET-KEY-1HIDDEN\n",
		"REDFLEET_CONSUL_KEY_FILE": "-----BEGIN EC PRIVATE KEY-----\nHIDDEN\n",
	} {
		values := map[string]string{variable: key}
		s := Source{Getenv: func(name string) string { return values[name] }}
		_, agent := s.Agent()
		_, proxy := s.Proxy("")
		_, coordinator := s.Coordinator("")
		for _, err := range []error{agent, proxy, coordinator} {
			if err == nil || strings.Contains(err.Error(), "HIDDEN") || !strings.Contains(err.Error(), variable+": expected the path") {
				t.Errorf("%s: %v", variable, err)
			}
		}
	}
}
