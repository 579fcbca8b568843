//go:build long

package upgrade

import (
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// sameHelp checks that every command, documented exit code and flag of a release still exists.
// Flags must keep their shorthand and arity. Hidden commands and flags count too.
func sameHelp(t *testing.T, released, present program) {
	known, commands := 0, commandsOf(t, released)
	for _, hidden := range []string{"devconsul", "takeover"} { // labs and systemd drop-ins of a release run these
		maps.Copy(commands, commandsOf(t, released, hidden))
	}
	for _, hidden := range []string{"--version", "drain --yes", "undrain --yes", "fleet migrate --fleet=shop", "fleet remove --fleet=shop"} {
		help(t, present, strings.Fields(hidden)...) // fails on an unknown flag
	}
	for command, was := range commands {
		is := help(t, present, strings.Fields(command)...)
		if !strings.Contains(is, "Usage:\n  redfleet "+command) { // an unknown subcommand prints its parent's help
			t.Errorf("redfleet %s no longer exists", command)
		}
		if lost := removed(exitCodesOf(was), exitCodesOf(is)); lost != "" {
			t.Errorf("redfleet %s no longer documents these exit codes: %s", command, lost)
		}
		now := flagsOf(is)
		for _, flag := range flagsOf(was) {
			known++
			if !slices.Contains(now, flag) && flag != "--version" {
				t.Errorf("redfleet %s: the release has %s; now there are %s", command, flag, strings.Join(now, ", "))
			}
		}
	}
	if known < 100 {
		t.Errorf("only %d flags were found in the help of the release", known)
	}
}

var (
	subcommand = regexp.MustCompile(`(?m)^([a-z][a-z-]*)\t`)
	flagLine   = regexp.MustCompile(`(?m)^ +(-\w, )?(--[a-z-]+)( \S+)?  `)
	exitCodes  = regexp.MustCompile(`(?s)Exit codes?[:,].*?\n\n`)
	exitCode   = regexp.MustCompile(`(?m)(?:[:·]|^)\s+(\d+)\s`)
)

// commandsOf returns p's commands with their help.
func commandsOf(t *testing.T, p program, command ...string) map[string]string {
	t.Helper()
	text := help(t, p, command...)
	out := map[string]string{strings.Join(command, " "): text}
	complete := exec.CommandContext(t.Context(), p.path, slices.Concat([]string{"__complete"}, command, []string{""})...)
	complete.Env = environment("CONSUL_HTTP_ADDR=127.0.0.1:1") // some commands complete the names of groups
	for _, name := range captures(subcommand, string(errtest.Value(complete.Output()))) {
		if name != "help" && strings.Contains(text, "\n  "+name+" ") {
			maps.Copy(out, commandsOf(t, p, slices.Concat(command, []string{name})...))
		}
	}
	return out
}

func exitCodesOf(help string) []string { return captures(exitCode, exitCodes.FindString(help)) }

// flagsOf returns the flags in help as "-o --output VALUE".
func flagsOf(help string) []string {
	var out []string
	for _, found := range flagLine.FindAllStringSubmatch(help, -1) {
		flag := strings.ReplaceAll(found[1], ",", "") + found[2]
		if found[3] != "" {
			flag += " VALUE"
		}
		out = append(out, flag)
	}
	return out
}

func help(t *testing.T, p program, command ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), p.path, slices.Concat(command, []string{"--help"})...)
	cmd.Env = environment()
	out, err := cmd.Output()
	if err != nil {
		t.Errorf("%s: redfleet %s --help: %v", p, strings.Join(command, " "), err)
	}
	return string(out)
}
