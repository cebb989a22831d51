// Package consensus is the parent of the packages that make the cluster's decisions: the replicated state
// machine, the planner, the lease protocol, the core of a node, and the Raft integration. DESIGN.md describes
// their safety rules.
//
// The package has no code of its own. Its tests enforce the import rules and code conventions of the whole
// repository.
package consensus
