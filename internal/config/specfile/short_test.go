package specfile

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestAShortSpecMeansTheSame(t *testing.T) {
	const more = `
[[group]]
name = "shards"
topology = "cluster"
engine = { name = "redis", version = "8.0" }
nodes = ["a", "b", "c"]
replicas = 0
config = { save = ["900 1", "60 1000"], proc-title-template = 'a = ["b"]', timeout = 300 }
user = [{ name = "app", commands = ["+get"] }]
`
	spec, _, err := ParseSpec("spec", append(errtest.Value(os.ReadFile("testdata/good/spec.toml")), more...))
	errtest.Must(t, err)
	text := string(errtest.Value(ShortSpecText(spec)))
	again, _, err := ParseSpec("short", []byte(text))
	if err != nil || !reflect.DeepEqual(again, spec) {
		t.Errorf("got %+v, %v; want %+v from:\n%s", again, err, spec, text)
	}
	for _, usual := range []string{"generate", "node_timeout", "shards =", `timeout = ["`, `topology = "sentinel"`} {
		if strings.Contains(text, usual) {
			t.Errorf("it has %s:\n%s", usual, text)
		}
	}
}
