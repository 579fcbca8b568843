package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/text"
)

// fatalConfig matches the error that both engines print for an invalid configuration:
//
//	*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***
//	Reading the configuration file, at line 9
//	>>> 'maxmemory lots'
//	argument must be a memory value
var fatalConfig = regexp.MustCompile(`(?m)^Reading the configuration file, at line (\d+)\n>>> '([^\s']*).*\n(.*)$`)

// LastRefusal finds the last fatal configuration error in an engine's output. It returns the
// directive ("" if there is none), the message and the output that follows.
func LastRefusal(output string) (directive, complaint, after string) {
	all := fatalConfig.FindAllStringSubmatchIndex(output, -1)
	if len(all) == 0 {
		return "", "", output
	}
	at := all[len(all)-1]
	return output[at[4]:at[5]], strings.TrimSpace(output[at[6]:at[7]]), output[at[1]:]
}

// complaintIn returns the probe and line that the engine rejected, and its message. at is -1 if err
// names no line.
func complaintIn(err error, session []*probe) (at, line int, complaint string) {
	var refused *startupError
	if !errors.As(err, &refused) {
		return -1, 0, ""
	}
	found := fatalConfig.FindStringSubmatch(refused.output)
	if found == nil {
		return -1, 0, ""
	}
	n, err := strconv.Atoi(found[1])
	line = n - 1 - len(probeLines())
	if err != nil || line < 0 {
		return -1, 0, ""
	}
	for i, p := range session {
		if line <= len(p.lines) { // line 0 is the probe's marker
			return i, line - 1, strings.TrimSpace(found[3])
		}
		line -= len(p.lines) + 1
	}
	return -1, 0, ""
}

// UnknownDirective follows the engine's name in the problem of a directive that it does not have. Agents of 0.6.0
// send this text in their verdicts too, so it must not change.
const UnknownDirective = " does not know this directive"

// reject records why the engine rejected a probe.
func (va *validator) reject(ctx context.Context, p *probe, line int, complaint string) error {
	if va.known == nil {
		var named []string
		for _, p := range va.probes {
			named = append(named, p.name)
		}
		named = slices.Compact(slices.Sorted(slices.Values(named)))
		names, err := va.engine.Directives(ctx, named...)
		if err != nil {
			return err
		}
		va.known = slices.Sorted(maps.Keys(names))
	}
	p.decided = true
	va.refusalsLeft--
	if !slices.Contains(va.known, p.name) {
		p.problem = va.engine.String() + UnknownDirective
		if near, ok := text.Nearest(p.name, va.known); ok {
			p.problem += fmt.Sprintf("; did you mean %s?", near)
		}
		return nil
	}
	// The message covers two errors, but the name is known to be valid.
	complaint = strings.TrimPrefix(complaint, "Bad directive or ")
	which := "the value"
	if len(p.lines) > 1 {
		which = fmt.Sprintf("value %d of %d", line+1, len(p.lines))
	}
	p.problem = fmt.Sprintf("%s refuses %s: %s", va.engine, which, complaint)
	p.corrections = p.suggestCorrections(complaint)
	return nil
}

// maxUnknown is the number of unlisted directives that are tried individually, since the engine
// may accept and ignore some.
const maxUnknown = 20

// withoutUnknown rejects and removes the unlisted directives of session if there are more than
// maxUnknown, because each would cost a start.
func (va *validator) withoutUnknown(ctx context.Context, session []*probe) ([]*probe, error) {
	var rest, unknown []*probe
	for _, p := range session {
		if _, known := slices.BinarySearch(va.known, p.name); known {
			rest = append(rest, p)
		} else {
			unknown = append(unknown, p)
		}
	}
	if va.known == nil || len(unknown) <= maxUnknown {
		return session, nil
	}
	for _, p := range unknown[:min(len(unknown), va.refusalsLeft)] {
		if err := va.reject(ctx, p, 0, ""); err != nil {
			return nil, err
		}
	}
	return rest, nil
}
