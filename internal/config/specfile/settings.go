package specfile

// DefaultConsul is the default Consul address.
const DefaultConsul = defaultConsul

// AgentSettings reads agent.toml without applying defaults or validating values. any reports
// whether the file sets a key. Unknown keys and wrong types are errors.
func AgentSettings(path string) (c AgentConfig, any bool, err error) {
	any, err = settings(path, &c)
	return c, any, err
}

// CoordinatorSettings is like AgentSettings, for coordinator.toml.
func CoordinatorSettings(path string) (c CoordinatorConfig, any bool, err error) {
	any, err = settings(path, &c)
	return c, any, err
}

// ProxySettings is like AgentSettings, for proxy.toml.
func ProxySettings(path string) (c ProxyConfig, any bool, err error) {
	any, err = settings(path, &c)
	return c, any, err
}

func settings(path string, into any) (bool, error) {
	f, err := read(path, into)
	if err != nil {
		return false, err
	}
	return f.sets, f.result(nil)
}
