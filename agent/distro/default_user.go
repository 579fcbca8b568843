package distro

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
)

// restartSafely tells how to load edited files without losing writes. SENTINEL FAILOVER alone would lose those that
// the old master still accepts.
const restartSafely = "restart the replicas one at a time, until each is in sync. Then stop the master, run " +
	"`SENTINEL FAILOVER NAME` on one sentinel, and start it when all name the new master (in a cluster, run CLUSTER FAILOVER on " +
	"its replica, then restart it). Writes fail for a few seconds"

// editSentinels tells how to edit the files of sentinels, which overwrite them while they run.
const editSentinels = "stop one sentinel at a time, %s, and start it"

// whyNeeded returns why a group cannot be adopted while a rule applies to its default user, or "". For a rule that
// redfleet supports only after the move, it also says how to get it back.
func whyNeeded(rule string) (why, later string) {
	if (fleet.DefaultRules{rule}).DenyManagement() != "" {
		return "redfleet needs it until every instance has moved",
			fmt.Sprintf(`, until you add %q after "+@all" to commands in [group.default_user], and remove any own_users = false, `+
				"after the move", rule)
	}
	return fleet.WhyInvalidForDefault(rule), ""
}

// refusedRename returns why a rename-command line cannot become a rule, or "".
func refusedRename(d redisconf.Directive) string {
	const fix = "commands are renamed (%s): %s. Remove the line from every file, and " + restartSafely + ". %s"
	if d.Name == "sentinel rename-command" && len(d.Args) == 3 {
		return fmt.Sprintf("it uses another name for %s (sentinel rename-command), but redfleet uses the original: after the replicas "+
			"have restarted with that name, and before you stop the master, run `SENTINEL SET %s rename-command %[1]s %[1]s` on every "+
			"sentinel. A failover cannot succeed between those steps", strings.ToUpper(d.Args[1]), d.Args[0])
	}
	if len(d.Args) != 2 {
		return "it has a " + d.Name + " line with the wrong number of arguments, and would not start again: correct its file"
	}
	line := "rename-command " + strings.ToUpper(d.Args[0]) // the new name may be a secret
	why, later := whyNeeded("-" + strings.ToLower(d.Args[0]))
	switch {
	case why != "" && d.Args[1] == "":
		return fmt.Sprintf(fix, line, "it cannot stay disabled, because "+why, "Clients can then run the command"+later)
	case why != "":
		return fmt.Sprintf(fix, line, "it must have its original name, because "+why,
			"Clients that use the new name must switch, and all clients can run the command"+later)
	case d.Args[1] != "":
		return fmt.Sprintf(fix, line, "redfleet can only disable a command",
			`Clients that use the new name must switch. To keep the command from all clients, change that name to "" instead`)
	}
	return ""
}

// explainsUnknownCommand reports whether err comes from a rename-command line that has its own refusal.
func (s settings) explainsUnknownCommand(err error) bool {
	return strings.Contains(err.Error(), "unknown command") &&
		slices.ContainsFunc(s.lines, func(d redisconf.Directive) bool { return d.Name == "rename-command" && refusedRename(d) != "" })
}

// disabled returns a rule for each command that the configuration disables.
func (s settings) disabled() (rules []string) {
	for _, d := range s.lines {
		if d.Name == "rename-command" && refusedRename(d) == "" {
			rules = append(rules, "-"+strings.ToLower(d.Args[0]))
		}
	}
	return rules
}

// addRestrictions adds a server's disabled commands to the rules of its users. If default is restricted in either way,
// it is listed as a user.
func addRestrictions(u *fleet.Unmanaged, admin redis.ListedUser, set settings) {
	disabled := set.disabled()
	if u.Kind == fleet.KindSentinel {
		if len(disabled) > 0 {
			u.Refused = append(u.Refused, "it disables commands (rename-command), which redfleet does only on servers: "+
				fmt.Sprintf(editSentinels, "remove those lines")+". Its clients can then run those commands")
		}
		return
	}
	for i := range u.Users {
		u.Users[i].Commands = slices.Concat(u.Users[i].Commands, disabled)
	}
	rules := fleet.DefaultRules(slices.Concat(admin.Commands, disabled))
	for _, rule := range admin.Commands {
		if why, later := whyNeeded(rule); why != "" {
			u.Refused = append(u.Refused, fmt.Sprintf("its user default cannot keep the rule %s, because %s: on each server, "+
				"run `ACL SETUSER default +%s`, `CONFIG REWRITE` and, with an aclfile, `ACL SAVE`. Clients can then run "+
				"what the rule denied%s", rule, why, rule[1:], later))
		}
	}
	if rules.Restrict() {
		u.Users = append(u.Users, fleet.UnmanagedUser{UserSpec: fleet.UserSpec{Name: "default", Commands: rules}})
	}
}
