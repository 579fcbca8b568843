package preflight

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/text"
)

// configFact lists the customizations in a distribution's configuration file.
type configFact struct {
	file     string
	messages []string
}

func gatherConfigs(_ context.Context, in *Input) ([]configFact, error) {
	var facts []configFact
	for _, pattern := range []string{"/etc/redis/*.conf", "/etc/redis/*/*.conf", "/etc/valkey/*.conf", "/etc/valkey/*/*.conf"} {
		for _, file := range in.glob(pattern) {
			text, err := os.ReadFile(in.path(file))
			if err != nil {
				return nil, err
			}
			parsed, err := redisconf.Parse(text)
			if err != nil {
				facts = append(facts, configFact{file: file, messages: []string{err.Error()}})
				continue
			}
			facts = append(facts, configFact{file: file, messages: customizations(parsed)})
		}
	}
	return facts, nil
}

// customizations describes the settings that no package writes: replication, passwords, cluster mode and
// monitors other than the example. It omits password values.
func customizations(f *redisconf.File) []string {
	var messages []string
	for _, name := range []string{"replicaof", "requirepass", "masterauth", "cluster-enabled"} {
		for _, args := range f.Get(name) {
			switch {
			case name == "replicaof":
				messages = append(messages, "replicates from "+strings.Join(args, ":"))
			case name != "cluster-enabled":
				messages = append(messages, "has "+name)
			case len(args) == 1 && args[0] == "yes":
				messages = append(messages, "enables cluster mode")
			}
		}
	}
	for _, args := range f.Get("sentinel monitor") {
		// Debian's own example is "mymaster 127.0.0.1 6379 2".
		if len(args) >= 3 && (args[0] != "mymaster" || args[1] != "127.0.0.1") {
			messages = append(messages, fmt.Sprintf("monitors %s at %s:%s", args[0], args[1], args[2]))
		}
	}
	return messages
}

func checkOtherConfigs(_ *Input, facts []configFact) Finding {
	var message []string
	for _, f := range facts {
		if len(f.messages) > 0 {
			message = append(message, f.file+" "+strings.Join(f.messages, ", "))
		}
	}
	switch {
	case len(message) > 0:
		return warn("if that group is running, redfleet adopt can take it over; if it is gone, move the file away",
			"%s", strings.Join(message, "; "))
	case len(facts) > 0:
		return ok("%s in /etc/redis and /etc/valkey, as shipped by the packages; redfleet does not use them",
			text.Count(len(facts), "file"))
	}
	return ok("no files in /etc/redis or /etc/valkey")
}
