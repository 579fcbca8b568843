package fleet

// WithNodeTimeout returns g with the spec's cluster node timeout, which is changed like a
// directive.
func (g Group) WithNodeTimeout(spec GroupSpec) Group {
	if g.Cluster != nil && spec.Topology == Cluster {
		g.Cluster = g.Cluster.Clone()
		g.Cluster.Cluster.NodeTimeout = spec.Cluster.NodeTimeout
	}
	return g
}
