package traffic

// FormerName returns the name under which a proxy reports the clients at the addresses of a former group.
func FormerName(proxy, group string) string { return proxy + "/" + group }
