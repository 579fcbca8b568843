package redismodel

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// containers are the commands that have subcommands.
var containers = []string{"acl", "client", "cluster", "config", "pubsub", "sentinel"}

// denied returns the NOPERM error for a command that the user may not run, or "".
func (a *access) denied(args []string) string {
	name := strings.ToUpper(args[0])
	command := strings.ToLower(name)
	if len(args) > 1 && slices.Contains(containers, command) {
		command += "|" + strings.ToLower(args[1])
	}
	switch {
	case !a.mayRun(name, command):
		return fmt.Sprintf("NOPERM this user has no permissions to run the '%s' command", command)
	case !allMatch(a.keys, keysOf(name, args)):
		return "NOPERM this user has no permissions to access one of the keys used as arguments"
	case !allMatch(a.channels, channelsOf(name, args)):
		return "NOPERM this user has no permissions to access one of the channels used as arguments"
	}
	return ""
}

// mayRun applies the command rules in order. command includes the subcommand, as in "config|get".
func (a *access) mayRun(name, command string) (allowed bool) {
	for _, rule := range a.commands {
		switch subject := rule[1:]; {
		case subject == "@all", subject == command, strings.EqualFold(subject, name),
			subject == "@write" && isData(name), subject == "@read" && slices.Contains(readCommands, name):
			allowed = rule[0] == '+'
		}
	}
	return allowed
}

var readCommands = []string{"GET", "MGET", "EXISTS", "STRLEN", "KEYS", "DBSIZE"}

func channelsOf(name string, args []string) []string {
	switch name {
	case "SUBSCRIBE":
		return args[1:]
	case "PUBLISH", "SPUBLISH":
		return args[1:min(2, len(args))]
	}
	return nil
}

// allMatch reports whether each name matches a rule such as ~app:* or &news.
func allMatch(rules, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		return !slices.ContainsFunc(rules, func(rule string) bool {
			match, _ := path.Match(rule[1:], name)
			return match || rule[1:] == "*"
		})
	})
}
