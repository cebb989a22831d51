// Package cluster gives the other packages of the daemon access to the Raft log and to the other nodes, without
// depending on any of those packages.
//
// [Cluster] provides the latest state, proposes commands and sends RPCs. [CallMux] routes incoming RPCs, and
// [Every] and [RunLoop] run periodic work. The package also contains the adapters with which a node connects the
// consensus packages to Raft and the network, such as [StateMachine], [Log] and [Network].
package cluster
