// Package pitr tests point-in-time recovery with random commands: a restored group must equal what the master held at
// that second, less what has expired since. It has only tests.
package pitr
