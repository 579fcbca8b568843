package agent

import "github.com/redfleet/redfleet/agent/internal/secrets"

// duties holds the parts of the agent that change no role. Each owns its state, and can use only what setUpDuties gives it.
type duties struct {
	secrets secrets.Cache
}

// setUpDuties connects the duties with their dependencies.
func (a *agent) setUpDuties() {
	a.secrets = secrets.Cache{
		Key: a.key, Store: a.store, Consul: a.client, Keys: a.keys, Effects: a.effects, Log: a.log, Now: a.now,
		ConsulAnswers: func() bool { return a.updates.get().goal.present },
	}
}
