// Package format is the area for the engine's formats: RESP, RDB and AOF files, redis.conf and nodes.conf. Its
// packages talk to no server, and may import internal/sys and internal/fleet.
package format
