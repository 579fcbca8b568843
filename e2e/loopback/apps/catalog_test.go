//go:build long

package apps

import (
	"fmt"
	"path/filepath"
	"strings"
)

// application describes one of the programs and what its library can do.
type application struct {
	name string
	// command is followed by "producer" or "worker".
	command []string
	user    aclUser
	// jobs is the number of jobs in one submission.
	jobs int
	// prefetch is the number of jobs that a worker can have taken from Redis without having started them.
	prefetch int
	// cluster is set if the application works with a cluster behind the proxy.
	cluster bool
	// broadcast is set for pub/sub, which stores nothing for a subscriber that is disconnected.
	broadcast bool
	// reconnects is set if a worker opens connections while it runs, and so needs the current password.
	reconnects bool
}

// aclUser is a named user with the rules that docs/guides/clients.md lists. The rules are separated by spaces.
type aclUser struct{ name, commands, keys, channels string }

const commonCommands = "+@read +@write +@connection +@transaction -@dangerous"

// applications returns all applications. programs is a copy of programs/ with its node_modules.
func applications(programs, python string) []application {
	bull := aclUser{"bull", commonCommands + " +@scripting +@pubsub +info", "~{jobs}:*", "&{jobs}:*"}
	bullmq := aclUser{"bullmq", commonCommands + " +@scripting +info", "~{jobs}:*", ""}
	celery := aclUser{"celery", commonCommands + " +@scripting +@pubsub", "~celery* ~_kombu.* ~unacked* ~*.pidbox*",
		"&/0.celery.pidbox &/0.celeryev/worker.*"}
	rq := aclUser{"rq", commonCommands + " +@pubsub +info +client|list", "~rq:*", "&rq:*"}
	sidekiq := aclUser{"sidekiq", commonCommands + " +@scripting +info", "~*", ""}
	socketio := aclUser{"socketio", "+@connection +@pubsub -@dangerous +info", "", "&socket.io#/#* &socket.io-*"}
	run := func(interpreter, file string, args ...string) []string {
		return append([]string{interpreter, filepath.Join(programs, file)}, args...)
	}
	bullMQ := func(version, kind string) []string { return run("node", "bullmq.mjs", version, kind) }
	const ruby = "/usr/bin/ruby" // Debian's, which finds Debian's Sidekiq
	return []application{
		{name: "bullmq5", command: bullMQ("5", "queue"), user: bullmq, jobs: 1, prefetch: 1, cluster: true},
		{name: "bullmq5-flow", command: bullMQ("5", "flow"), user: bullmq, jobs: 2, prefetch: 2, cluster: true},
		{name: "bullmq6", command: bullMQ("6", "queue"), user: bullmq, jobs: 1, prefetch: 1, cluster: true},
		{name: "bullmq6-flow", command: bullMQ("6", "flow"), user: bullmq, jobs: 2, prefetch: 2, cluster: true},
		{name: "bull4", command: run("node", "bull.mjs"), user: bull, jobs: 2, prefetch: 1, cluster: true},
		{name: "celery", command: run(python, "celery_app.py"), user: celery, jobs: 1, prefetch: 4, reconnects: true},
		{name: "rq", command: run(python, "rq_app.py"), user: rq, jobs: 1, prefetch: 1, reconnects: true},
		{name: "sidekiq", command: run(ruby, "sidekiq_app.rb"), user: sidekiq, jobs: 1, prefetch: 1, reconnects: true},
		{name: "socket.io", command: run("node", "socketio.mjs"), user: socketio, jobs: 1,
			cluster: true, broadcast: true},
	}
}

// spec returns the user as a table of a fleet spec.
func (u aclUser) spec() string {
	list := func(rules string) string {
		return strings.ReplaceAll(fmt.Sprintf("%q", strings.Fields(rules)), " ", ", ")
	}
	return fmt.Sprintf("\n[[group.user]]\nname = %q\ncommands = %s\nkeys = %s\nchannels = %s\n",
		u.name, list(u.commands), list(u.keys), list(u.channels))
}
