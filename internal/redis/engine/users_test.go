package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestValidateUsers(t *testing.T) {
	t.Parallel()
	e := enginetest.Installed(t)
	cases := []struct {
		topology                 fleet.Topology
		commands, keys, problems string
		warnings                 string
	}{
		{fleet.Sentinel, "+@read +config|resetstat -keys", "~a:* %R~b:*", "", ""},
		{fleet.Sentinel, "+gte +@reed", "~*", `user[0].commands[0] "+gte" user[0].commands[0] "+@reed"`, ""},
		{fleet.Sentinel, "+get", "%X~a", `user[0].keys[0] "%X~a"`, ""},
		{fleet.Sentinel, "+get", "allkeys ~a", `user[0].keys[0] "~a"`, ""},
		{fleet.Sentinel, "+@all", "~*", "", "gain any permission"},
		{fleet.Sentinel, "+@all -@admin", "~*", "", ""},
		{fleet.Sentinel, "+@pubsub", "&*", "", "__sentinel__:hello"},
		{fleet.Sentinel, "+@pubsub", "&app:*", "", ""},
		{fleet.Replication, "+@pubsub", "&*", "", ""},
		{fleet.Cluster, "+get", "~*", "", "the slot map"},
		{fleet.Cluster, "+get +cluster|slots", "~*", "", ""},
	}
	var groups []fleet.GroupSpec
	for _, c := range cases { // the users have one name, and must not inherit each other's rules
		u := fleet.UserSpec{Name: "a", Commands: []string{c.commands}, Keys: []string{c.keys}}
		groups = append(groups, fleet.GroupSpec{Topology: c.topology, Users: []fleet.UserSpec{u}})
	}
	verdicts, err := e.ValidateUsers(t.Context(), groups...)
	errtest.Must(t, err)
	for i, c := range cases {
		v := verdicts[i]
		var problems []string
		for _, p := range v.Problems {
			_, rule, _ := strings.Cut(p.Message, " refuses ")
			rule, _, _ = strings.Cut(rule, ": ")
			problems = append(problems, p.Path, rule)
		}
		if strings.Join(problems, " ") != c.problems || (len(v.Warnings) > 0) != (c.warnings != "") || !strings.Contains(fmt.Sprint(v.Warnings), c.warnings) {
			t.Errorf("%s %s: %+v", c.commands, c.keys, v)
		}
	}
}

func TestTheApplicationUserGetsNoWarning(t *testing.T) {
	t.Parallel()
	users := []fleet.UserSpec{fleet.ApplicationUser()}
	verdicts, err := enginetest.Installed(t).ValidateUsers(t.Context(),
		fleet.GroupSpec{Topology: fleet.Sentinel, Users: users}, fleet.GroupSpec{Topology: fleet.Cluster, Users: users})
	errtest.Must(t, err)
	for _, v := range verdicts {
		if len(v.Problems)+len(v.Warnings) > 0 {
			t.Errorf("got %+v", v)
		}
	}
}
