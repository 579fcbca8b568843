package fleet

// EmptyStart allows a group or shard to start although no node has its files.
type EmptyStart struct {
	// Master becomes the master unless a sentinel, the cluster or the in-sync set names another server.
	Master Addr `json:"master"`
	// AllShards is set if no shard has data, so that slots without a known owner can be assigned.
	AllShards bool `json:"all_shards,omitempty"`
}

// AwaitsData reports whether a server stays down because it finds its group's files on no node.
func (r *InstanceReport) AwaitsData() bool {
	return r.Code == CodeDataMissing || r.Code == CodeDataLost || r.Code == CodeStartEmpty
}

// HasCopy reports whether a server has keys, is a master or is linked to one.
func (r *InstanceReport) HasCopy() bool {
	hasKeys := r.Dataset != nil && r.Dataset.Present
	masterOrLinked := r.Redis != nil && (r.Redis.Role == RoleMaster || r.Redis.Link == "up")
	return hasKeys || masterOrLinked
}
