package templates

// LoadRDB returns false. It remains for template overrides copied from version 0.1.0; the agent
// sets appendonly itself.
func (d RedisData) LoadRDB() bool { return false }
