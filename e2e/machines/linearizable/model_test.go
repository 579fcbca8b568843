//go:build e2e

package linearizable

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// checkLimit is how long the checker may take for one key. It usually needs a millisecond.
const checkLimit = 30 * time.Second

type dataType string

const (
	register dataType = "register"
	counter  dataType = "counter"
	queue    dataType = "queue"
	// balance is a counter in a hash, which engines replicate in different ways.
	balance dataType = "balance"
)

type action string

const (
	read      action = "read"
	set       action = "set"
	increment action = "increment"
	push      action = "push"
	pop       action = "pop"
)

// operation is one request. If its outcome is unknown, it may take effect at any time after its call, or never.
type operation struct {
	client, command string
	action          action
	// value is unique for each set and push.
	value string
	// reply is empty for nil, and has spaces between the elements of a list.
	reply            string
	unknown          bool
	called, returned time.Time
}

func (o operation) String() string {
	const layout = "15:04:05.000000"
	return fmt.Sprintf("%s %s %s %s: %q unknown=%t",
		o.called.Format(layout), o.returned.Format(layout), o.client, o.command, o.reply, o.unknown)
}

// apply returns the key's next state and the correct reply. A state has the form of the reply to a read.
func (o operation) apply(state string) (next, reply string) {
	switch o.action {
	case set:
		return o.value, "OK"
	case increment:
		next = strconv.Itoa(count(state) + 1)
		return next, next
	case push:
		next = strings.TrimSpace(state + " " + o.value)
		return next, strconv.Itoa(len(strings.Fields(next)))
	case pop:
		reply, next, _ = strings.Cut(state, " ")
		return next, reply
	}
	return state, state
}

func count(state string) int {
	n, _ := strconv.Atoi(state) // a missing key is 0
	return n
}

// linearize checks the history of one key.
func linearize(history []operation) porcupine.CheckResult {
	var timed []porcupine.Operation
	for _, o := range history {
		start := history[0].called
		p := porcupine.Operation{Input: o, Call: int64(o.called.Sub(start)), Return: int64(o.returned.Sub(start))}
		if o.unknown {
			p.Return = math.MaxInt64
		}
		timed = append(timed, p)
	}
	return porcupine.CheckOperationsTimeout(porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			o := input.(operation)
			next, reply := o.apply(state.(string))
			return o.unknown || reply == o.reply, next
		},
	}, timed, checkLimit)
}

// countLost returns how many acknowledged writes are certainly missing from a key. Its history must end with a read that
// follows all other operations. It does not use the checker or its model.
func countLost(history []operation) (lost int) {
	final := history[len(history)-1].reply
	found, unknownPops := strings.Fields(final), 0
	var lastSet operation
	for _, o := range history {
		switch {
		case o.action == pop && o.unknown:
			unknownPops++
		case o.action == pop:
			found = append(found, o.reply)
		case o.action == set && o.value == final:
			lastSet = o
		}
	}
	counted := map[string]bool{}
	for _, o := range history {
		switch {
		case o.unknown:
		case o.action == set && !lastSet.unknown && o.called.After(lastSet.returned),
			o.action == increment && (counted[o.reply] || count(o.reply) > count(final)),
			o.action == push && !slices.Contains(found, o.value):
			lost++
		case o.action == increment:
			counted[o.reply] = true
		}
	}
	return max(0, lost-unknownPops)
}

// TestChecks runs both checks on sequential histories of ACTION:VALUE:REPLY, where ? is an unknown outcome.
//
//suite:ci
func TestChecks(t *testing.T) {
	for _, c := range []struct {
		history string
		want    porcupine.CheckResult
		lost    int
	}{
		{"set:a:? set:b:OK read::a", porcupine.Ok, 0},
		{"set:a:OK set:b:? read::a", porcupine.Ok, 0},
		{"set:a:OK set:b:OK read::a", porcupine.Illegal, 1},
		{"set:a:OK read::", porcupine.Illegal, 1},
		{"set:a:OK set:b:OK read::a read::b", porcupine.Illegal, 0},
		{"set:a:? read::a read::", porcupine.Illegal, 0},
		{"increment::? increment::2 read::2", porcupine.Ok, 0},
		{"increment::1 increment::1 increment::2 read::1", porcupine.Illegal, 2},
		{"increment::? read::2", porcupine.Illegal, 0},
		{"push:a:1 push:b:2 pop::? pop::b read::", porcupine.Ok, 0},
		{"push:a:1 push:b:2 pop::? read::", porcupine.Illegal, 1},
		{"push:a:1 pop::a read::a", porcupine.Illegal, 0},
	} {
		var history []operation
		for i, text := range strings.Fields(c.history) {
			parts, at := strings.Split(text, ":"), time.Unix(int64(i), 0)
			history = append(history, operation{action: action(parts[0]), value: parts[1], reply: parts[2], unknown: parts[2] == "?",
				called: at, returned: at.Add(time.Millisecond)})
		}
		if got, lost := linearize(history), countLost(history); got != c.want || lost != c.lost {
			t.Errorf("%s: %s with %d lost, want %s with %d", c.history, got, lost, c.want, c.lost)
		}
	}
}
