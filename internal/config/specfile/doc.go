// Package specfile reads redfleet's TOML files: the spec and the settings of the daemons.
//
// Unknown keys are errors, because a silently ignored typo might go unnoticed until a failover. All
// problems in a file are reported together, each with its line, its path and, if possible, a
// suggested spelling.
package specfile
