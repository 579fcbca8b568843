package fleet

// WithNodeTimeout is a cluster's record with the node timeout of a spec, which changes as its directives do.
func (g Group) WithNodeTimeout(spec GroupSpec) Group {
	if g.Cluster != nil && spec.Topology == Cluster {
		g.Cluster = g.Cluster.Clone()
		g.Cluster.Cluster.NodeTimeout = spec.Cluster.NodeTimeout
	}
	return g
}
