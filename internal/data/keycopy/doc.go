// Package keycopy copies keys between unrelated servers with DUMP and RESTORE, and compares them by value.
//
// It has two jobs. The copy*.go files copy keys from one Side to another, and verify the copy. A Side is one master or a
// cluster's masters, so keys can move between any two topologies. Call Check, then Copy or CopyKeys as often as needed,
// then AwaitReplicas. Only AwaitReplicas confirms that nothing was lost.
//
// The live*.go files compare a master with its replicas while clients write; see CompareReplicas.
//
// Both jobs use the value_*.go files, which read values and define when two are equal.
package keycopy
