// Package apps runs unmodified job queues and socket.io through the proxy during switchovers, crashes, rollouts,
// proxy reloads and password rotations, and compares the crashes with those of a plain server. Its tests have the build
// tag long and run a subset; `make test-apps` runs every configuration. The applications log in with the group
// password, as the user that `redfleet init` writes, and as users with the rules in docs/guides/clients.md.
//
// After a crash, a lost job must be "unreplicated" or "in_flight" (already fetched by a worker, or published while the
// subscriber was disconnected). A repeated job must be "unacknowledged". Errors and worker exits must not exceed those
// of the control run against a plain server.
//
// Each application is a small program in programs/ that runs as a producer or as a worker. It reads REDIS_HOST,
// REDIS_PORT, REDIS_USER (empty for the default user), REDIS_PASSWORD, REDIS_TLS (a directory with the certificates,
// or empty) and QUEUE from the environment.
//
//   - A producer reads a number N from each line of its input and submits the jobs N.0, N.1 and so on. It replies with
//     the line "ok", or with the error that the library reported.
//   - A worker appends the name of each job that it starts to the file "jobs" in its working directory. While the file
//     "hold" exists there, it creates the file "held" and does not finish the job.
package apps
