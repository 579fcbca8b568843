package rdb

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Writer returns the engine that wrote the file, such as "redis 7.4.7".
func (a Aux) Writer() string {
	if a.Valkey {
		return fleet.EngineValkey + " " + a.Server
	}
	return fleet.EngineRedis + " " + a.Server
}

// FormatAdvice explains how to get data of the engine writer into a group that runs the engine reader. Both are given
// as "redis 7.4.7". It returns "" if reader can load the format of writer.
func FormatAdvice(writer, reader string) string {
	from, to := parseEngine(writer), parseEngine(reader)
	upgraded := fleet.EngineReport{Name: to.Name, Version: "999.0"}
	switch {
	case to.Reads(from):
		return ""
	case upgraded.Reads(from):
		return "upgrade the group first, to a version that reads the RDB format of " + writer
	}
	series := strings.TrimSuffix(fleet.Series(from.Version), ".")
	return fmt.Sprintf("Redis 7.4 and later and Valkey have different RDB formats, "+
		"so no version of %s reads the data of %s. Use a group with engine = { name = %q, version = %q }. "+
		"To change engines, load the data in a %[2]s server and copy it with redfleet import; "+
		"or have that server write an AOF with aof-use-rdb-preamble no, and restore that",
		to.Name, writer, from.Name, series)
}

func parseEngine(text string) fleet.EngineReport {
	name, version, _ := strings.Cut(text, " ")
	return fleet.EngineReport{Name: name, Version: version}
}
