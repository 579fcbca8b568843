package fleet

import "strings"

// SocketDirective enables a Unix socket on each server. A spec sets it to true or false, and the agent chooses the path.
const SocketDirective = "unixsocket"

// SocketSwitch parses a directive of a spec. ok is false unless it is SocketDirective with a valid value.
func SocketSwitch(name string, values []string) (on, ok bool) {
	if !strings.EqualFold(name, SocketDirective) || len(values) != 1 {
		return false, false
	}
	return values[0] == "yes", values[0] == "yes" || values[0] == "no"
}
