package main

import (
	"slices"
	"strings"
)

// groupCommands returns the commands whose first argument must be the group, with their number of required arguments.
// The plugin adds the name, because members may run an older redfleet.
func groupCommands() map[string]int {
	return map[string]int{
		"adopt": 1, "clients": 1, "compare": 1, "failover": 1, "import": 1, "replay": 1, "restart": 1, "restore": 1, "slowlog": 1,
		"backup": 1, "backup analyze": 1, "backup expire": 1, "backup export": 1, "backup list": 1, "backup restore": 1,
		"backup verify": 1, "cluster move": 1, "cluster rebalance": 1, "cluster remove": 2, "cluster repair": 1, "cluster scale": 1,
		"credentials finish": 1, "credentials revert": 1, "credentials rotate": 1, "credentials show": 1,
		"drill act isolate": 1, "drill act kill": 1, "drill failover": 1, "drill isolate": 1, "drill kill": 1,
		"group policy": 1, "group purge": 1, "group remove": 1, "group reopen": 1,
		"site demote": 1, "site promote": 1, "site status": 1, "tls issue": 2, "tls list": 1, "tls new-issuer": 1, "tls revoke": 2,
	}
}

// isSwitch reports whether a flag of report or of groupCommands takes no value.
func isSwitch(flag string) bool {
	return slices.Contains(strings.Fields(`-h --help --accept-loss --all --allow-eviction --allow-no-password --allow-open-consul
		--by-keys --cut-over --dry-run --ignore-clients --leave-shared --list --move-proxies --operator --release --repair
		--replace --wait --writers-stopped --yes`), flag)
}

// commandLine is what follows "redfleet". The plugin passes on all flags, including those that it does not know.
type commandLine struct {
	words []string
	// name is one of groupCommands, or else the first word. It ends before words[end].
	name string
	end  int
	// arguments holds the indexes of the words after the name that are neither flags nor their values.
	arguments []int
	flags     map[string]string
}

func parseCommand(words []string) commandLine {
	c := commandLine{words: words, name: words[0], end: 1, flags: map[string]string{}}
	onlyArguments := false
	for n := 1; n < len(words); n++ {
		switch word := words[n]; {
		case onlyArguments, word == "-", !strings.HasPrefix(word, "-"):
			c.arguments = append(c.arguments, n)
		case word == "--":
			onlyArguments = true
		default:
			flag, value, attached := strings.Cut(word, "=")
			if !attached && len(word) > 2 && word[1] != '-' { // as in -ojson
				flag, value = word[:2], word[2:]
			} else if !attached && !isSwitch(flag) && n+1 < len(words) {
				n++
				value = words[n]
			}
			c.flags[flag] = value
		}
	}
	name := c.name
	for _, n := range slices.Clone(c.arguments) {
		if name += " " + words[n]; groupCommands()[name] > 0 {
			c.name, c.end = name, n+1
			c.arguments = slices.DeleteFunc(c.arguments, func(at int) bool { return at <= n })
		}
	}
	return c
}

func (c commandLine) has(flags ...string) bool {
	return slices.ContainsFunc(flags, func(flag string) bool { _, found := c.flags[flag]; return found })
}

// with returns the command with another word after its name.
func (c commandLine) with(word string) commandLine {
	return parseCommand(slices.Insert(slices.Clone(c.words), c.end, word))
}

// withGroup adds the group's name if the command needs it and lacks an argument.
func (c commandLine) withGroup(group string) commandLine {
	if len(c.arguments) >= groupCommands()[c.name] || c.has("--all") {
		return c
	}
	return c.with(group)
}
