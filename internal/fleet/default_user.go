package fleet

// DefaultUserSpec restricts the default user, as which applications log in with the group's password.
type DefaultUserSpec struct {
	// Commands are the command rules, such as `["+@all", "-flushall", "-keys"]`. Default: `["+@all"]`.
	Commands []string `toml:"commands,omitempty" json:"commands,omitempty"`
}
