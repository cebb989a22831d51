package vote

// termsPerRange is the number of Raft terms that a node is assumed never to use up while it runs alone.
const termsPerRange = 10_000

// MinOverruleTerm returns the lowest Raft term in which a node may use a vote that an operator has given to it.
// term is the node's current term, and first reports whether its name sorts before that of the other node.
//
// The overruled node may have committed entries alone. The result is therefore at least termsPerRange ahead, so
// that those entries lose. The two nodes use alternating ranges of terms, because each may overrule the other
// in turn from the same term, and Raft treats entries with the same index and term as identical.
func MinOverruleTerm(term uint64, first bool) uint64 {
	r := (term + 2*termsPerRange - 1) / termsPerRange
	if odd := r%2 == 1; odd != first {
		r++
	}
	return r * termsPerRange
}

// RefusesCandidate reports whether a node denies its own Raft vote to the other node although Raft would grant
// it. holds reports whether the node holds the witness vote, and the other arguments are the terms of the last
// entries of the two logs.
//
// After the nodes have overruled each other in turn, the higher term need not belong to the later overrule. The
// node that is running alone has the authoritative log, so it does not yield. This costs no availability,
// because that node can elect itself.
func RefusesCandidate(holds bool, ownLastTerm, candidateLastTerm uint64) bool {
	return holds && candidateLastTerm > ownLastTerm
}
