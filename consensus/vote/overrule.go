package vote

// termsPerRange is the number of Raft terms that a node is assumed never to use up while it runs alone.
const termsPerRange = 10_000

// OverruleTerm returns the lowest Raft term in which a node may use a vote that an operator has given to it. term is its
// current term, and first says whether its name sorts before that of the other node.
//
// The overruled node may have committed entries alone. The result is therefore at least termsPerRange ahead, so that those
// entries lose. The two nodes use alternate ranges of terms, because each may overrule the other in turn from the same term,
// and Raft takes entries with the same index and term for the same entry.
func OverruleTerm(term uint64, first bool) uint64 {
	r := (term + 2*termsPerRange - 1) / termsPerRange
	if odd := r%2 == 1; odd != first {
		r++
	}
	return r * termsPerRange
}

// RefusesCandidate reports whether a node denies its own Raft vote to the other node although Raft would grant it. holds
// says whether it holds the witness vote, and the other arguments are the terms of the last entries of the two logs.
//
// After two overrules in turn, the higher term need not belong to the later one. The node that is running alone has the log
// that counts, so it does not yield. This costs no availability, because it can elect itself.
func RefusesCandidate(holds bool, ownLastTerm, candidateLastTerm uint64) bool {
	return holds && candidateLastTerm > ownLastTerm
}
