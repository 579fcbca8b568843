// Package connect tests `redfleet cli` and `redfleet url` against labs, with the real redis-cli.
package connect
