package specfile

// DefaultConsul is where Consul is looked for when no file says it.
const DefaultConsul = defaultConsul

// AgentSettings reads what an agent's file sets, without defaults and without asking
// whether it is enough; any is false for a file that sets nothing, such as one with
// comments alone. A key that is not known, or has a wrong type, is an error.
func AgentSettings(path string) (c AgentConfig, any bool, err error) {
	any, err = settings(path, &c)
	return c, any, err
}

// CoordinatorSettings is AgentSettings for a coordinator's file.
func CoordinatorSettings(path string) (c CoordinatorConfig, any bool, err error) {
	any, err = settings(path, &c)
	return c, any, err
}

// ProxySettings is AgentSettings for a proxy's file.
func ProxySettings(path string) (c ProxyConfig, any bool, err error) {
	any, err = settings(path, &c)
	return c, any, err
}

func settings(path string, into any) (bool, error) {
	f, err := read(path, into)
	if err != nil {
		return false, err
	}
	return f.sets, f.verdict(nil)
}
