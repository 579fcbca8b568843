package engine

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Setting is what an engine makes of one directive of a config.
type Setting struct {
	// Name is the engine's own: an old and a new name of one directive have the same.
	Name string
	// Value is what CONFIG GET answers where the directive is set so: "536870912" for
	// 512mb, "xE" for Ex. Values that mean the same are the same here. It is empty
	// where the engine takes a directive and ignores it.
	Value string
	// Live: CONFIG SET can change it while the server runs.
	Live bool
	// Cut is what the engine makes of maxclients here, where this machine lets it open
	// fewer files; empty where it does not.
	Cut string
}

// Verdict is what an engine makes of one config.
type Verdict struct {
	// Settings are the directives with which the engine runs, by their names in the
	// config; some of them may have a problem all the same.
	Settings map[string]Setting
	// Problems have the path "config.<name>": what the engine refuses, in its words,
	// and what it takes in another way than it is written.
	Problems []fleet.Problem
	// Warnings are like Problems, and keep nothing from being used.
	Warnings []fleet.Problem
}

// Judge lets the engine itself say what it makes of configs, such as those of all
// groups of a spec: a verdict for each, in their order. It is the one judge of
// values; nothing compares them by their text. An error means that the engine could
// not be asked.
//
// The engine is started for a moment with one value of each directive. It stops at
// the first line that it does not like, so that is taken out and it is started
// again, which takes some 10 ms. Further values of a directive are set while it
// runs, where it can do that: a thousand groups cost little more than one.
func (e Engine) Judge(ctx context.Context, configs ...fleet.Directives) ([]Verdict, error) {
	return e.JudgeUntil(ctx, math.MaxInt, configs...)
}

// JudgeUntil is Judge that stops once the engine has refused maxRefusals directives, since each costs a start. The
// directives that it has not reached by then have neither a setting nor a problem.
func (e Engine) JudgeUntil(ctx context.Context, maxRefusals int, configs ...fleet.Directives) ([]Verdict, error) {
	if e.Model != nil {
		out := make([]Verdict, len(configs))
		for i, config := range configs {
			out[i] = e.Model(config)
		}
		return out, nil
	}
	c := &court{engine: e, trials: map[string]*trial{}, refusalsLeft: maxRefusals}
	for _, config := range configs {
		for _, name := range config.Names() {
			c.bring(name, config[name])
		}
	}
	for len(c.open) > 0 && c.refusalsLeft > 0 {
		if err := c.hold(ctx, c.next()); err != nil {
			return nil, fmt.Errorf("%s could not be asked about these directives: %w", e, err)
		}
		c.open = slices.DeleteFunc(c.open, func(t *trial) bool { return t.decided })
	}
	if err := c.explain(ctx); err != nil {
		return nil, err
	}
	out := make([]Verdict, len(configs))
	for i, config := range configs {
		out[i] = c.verdict(config)
	}
	return out, nil
}

// verdict gathers what was found of one config.
func (c *court) verdict(config fleet.Directives) Verdict {
	v := Verdict{Settings: map[string]Setting{}}
	first := map[string]string{}
	for _, name := range config.Names() {
		t := c.trials[trialKey(name, config[name])]
		problem, into := t.problem, &v.Problems
		if t.harmless {
			into = &v.Warnings
		}
		if t.setting.Name != "" {
			v.Settings[name] = t.setting
			if twin, twice := first[t.setting.Name]; twice && (problem == "" || t.harmless) {
				problem, into = fmt.Sprintf("%s and %s are one directive to %s; keep one of them", twin, name, c.engine), &v.Problems
			}
			first[t.setting.Name] = name
		}
		if problem != "" {
			*into = append(*into, fleet.Problem{Path: "config." + name, Message: problem})
		}
	}
	return v
}

// Refused tells whether the engine does not run with a directive of the config.
func (v Verdict) Refused(name string) bool {
	_, takes := v.Settings[name]
	return !takes
}

// Twin finds another name by which the config sets the same directive; empty where there
// is none.
func (v Verdict) Twin(name string) string {
	own := v.Settings[name].Name
	for _, other := range slices.Sorted(maps.Keys(v.Settings)) {
		if other != name && own != "" && v.Settings[other].Name == own {
			return other
		}
	}
	return ""
}

func trialKey(name string, values []string) string {
	return strings.ToLower(name) + "\n" + strings.Join(values, "\n")
}
