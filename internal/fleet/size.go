package fleet

// WithSizeOf returns g with the nodes and the shard, replica and instance counts of other.
func (g GroupSpec) WithSizeOf(other GroupSpec) GroupSpec {
	g.Nodes, g.Shards, g.Replicas, g.Instances = other.Nodes, other.Shards, other.Replicas, other.Instances
	return g
}

// SameSize reports whether two clusters agree on the fields that WithSizeOf copies.
func (g GroupSpec) SameSize(other GroupSpec) bool {
	return SameNames(g.Nodes, other.Nodes) && g.Shards == other.Shards && g.Copies() == other.Copies() && g.Instances == other.Instances
}

const (
	// MaxRecordBytes is the largest record that fits one Consul transaction of 512 KiB, in base64 and with its checks.
	MaxRecordBytes = 376 << 10
	// MaxUsersBytes limits a group's users, as JSON. A change of users writes up to four copies in one transaction,
	// along with the passwords.
	MaxUsersBytes = 64 << 10
)
