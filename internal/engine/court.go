package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
)

// court judges each value of each directive once.
type court struct {
	engine Engine
	// trials are all, by what they try; open are those that are not decided yet.
	trials map[string]*trial
	open   []*trial
	// known are the names that the engine takes; asked for with the first refusal.
	known []string
	// refusalsLeft counts down to the end of the check.
	refusalsLeft int
}

// trial is one directive with its values.
type trial struct {
	name string // in lower case, as the engine reads it
	// lines are the arguments of each value.
	lines [][]string
	// own is the engine's own name, once it is known.
	own     string
	decided bool
	setting Setting
	problem string
	// harmless: the problem is worth a warning alone.
	harmless bool
	// ways are others to write a refused value, one of which may have been meant.
	ways []way
}

// bring puts a directive on trial, unless its like is there already.
func (c *court) bring(name string, values []string) {
	key := trialKey(name, values)
	if c.trials[key] != nil {
		return
	}
	t := &trial{name: strings.ToLower(name)}
	c.trials[key] = t
	if instead, owned := fleet.OwnedDirective(name); owned {
		t.problem = fleet.OwnedMessage(name, instead)
		return
	}
	if len(values) == 0 {
		t.problem = "an empty list sets nothing; give a value, or leave the directive out"
		return
	}
	for _, value := range values {
		args, err := redisconf.Split(value)
		if err != nil || strings.ContainsAny(name+value, "\n\r\x00") {
			t.problem = "the value cannot be a line of redis.conf; check its quotes and line breaks"
			return
		}
		if len(args) == 0 {
			args = []string{""} // save = "" turns it off
		}
		t.lines = append(t.lines, args)
	}
	if t.name == "maxclients" {
		if t.problem = clientsProblem(strings.Join(t.lines[len(t.lines)-1], " ")); t.problem != "" {
			return
		}
	}
	c.open = append(c.open, t)
}

// clientsProblem says what is wrong with a number of clients that the engine takes and
// cannot be asked about.
func clientsProblem(number string) string {
	const instead = "; give some thousands, or leave it out for the engine's own 10000"
	switch n, _ := strconv.ParseUint(number, 10, 32); {
	case n == 1:
		return "with one client no sentinel, replica or program can connect beside redfleet's agent" + instead
	case n > math.MaxInt32:
		// It tries smaller and smaller numbers for minutes. With the greatest ones its sum
		// of clients and files of its own overflows, and some hundred clients are left.
		return "no machine can open so many files" + instead
	}
	return ""
}

// next takes one trial of each directive. Those whose own name is not known yet come
// first: the engine tells it at the first line of a directive.
func (c *court) next() []*trial {
	var session []*trial
	taken := map[string]bool{}
	for _, unknown := range []bool{true, false} {
		for _, t := range c.open {
			key := t.own
			if key == "" {
				key = t.name
			}
			if (t.own == "") == unknown && !taken[key] {
				taken[key] = true
				session = append(session, t)
			}
		}
	}
	return session
}

// mostStalls is how often a start may fail that succeeds when it is tried again.
const mostStalls = 3

// hold starts the engine with the trials' lines, again without each that it refuses,
// until it runs and was asked.
func (c *court) hold(ctx context.Context, session []*trial) error {
	for stalls := 0; ; {
		var err error
		if session, err = c.withoutUnknown(ctx, session); err != nil || len(session) == 0 || c.refusalsLeft == 0 {
			return err
		}
		err = c.engine.try(ctx, texts(session), func(ctx context.Context, client *redis.Client) error {
			return c.examine(ctx, client, session)
		})
		if err == nil || ctx.Err() != nil {
			return err
		}
		why := err
		at, line, complaint := complaintIn(err, session)
		if at < 0 {
			if at, err = c.culprit(ctx, session, err); err != nil {
				return err
			}
			if at < 0 {
				if stalls++; stalls > mostStalls {
					return why
				}
				continue
			}
			complaint = "it does not run with it (" + why.Error() + ")"
		}
		if err := c.refuse(ctx, session[at], line, complaint); err != nil {
			return err
		}
		session = slices.Delete(session, at, at+1)
	}
}

// texts are the trials' lines as they would stand in redis.conf, each trial after a
// comment that finds it again once the engine has rewritten the file.
func texts(session []*trial) []string {
	var out []string
	for i, t := range session {
		out = append(out, mark(i))
		for _, args := range t.lines {
			out = append(out, t.name+" "+redisconf.Join(args...))
		}
	}
	return out
}

func mark(i int) string { return fmt.Sprintf("# trial %d", i) }

// culprit finds the trial with which the engine ends, or gives no answer, without a
// word about a line; -1 where it runs with all of them now, since the machine had stood
// still. why is what came with all of them.
func (c *court) culprit(ctx context.Context, session []*trial, why error) (int, error) {
	if err := c.engine.try(ctx, nil, nil); err != nil {
		return 0, errors.Join(why, ctx.Err())
	}
	runs := func(n int) bool {
		return c.engine.try(ctx, texts(session[:n]), func(ctx context.Context, client *redis.Client) error {
			return client.ConfigGet(ctx, "*").Err()
		}) == nil
	}
	good, bad := 0, len(session) // so many run, so many do not
	for bad-good > 1 && ctx.Err() == nil {
		if half := (good + bad) / 2; runs(half) {
			good = half
		} else {
			bad = half
		}
	}
	if runs(bad) { // what fails once can be the machine's fault
		return -1, ctx.Err()
	}
	return bad - 1, ctx.Err()
}
