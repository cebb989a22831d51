package raftnode

import "github.com/hashicorp/raft"

// maxCatchUpBatch is the maximum number of entries in a request outside of a stream. Raft falls back to such requests when a
// stream fails, and repeats them unchanged, so a request that a slow link cannot carry within the timeout would never succeed.
const maxCatchUpBatch = 64

// appendInParts passes the entries of req to send in consecutive requests of at most maxCatchUpBatch entries, until one fails or
// is rejected. send must store each response in resp.
func appendInParts(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, send func(*raft.AppendEntriesRequest) error) error {
	rest := *req
	for len(rest.Entries) > maxCatchUpBatch {
		part, last := rest, rest.Entries[maxCatchUpBatch-1]
		part.Entries, part.LeaderCommitIndex = rest.Entries[:maxCatchUpBatch], min(rest.LeaderCommitIndex, last.Index)
		if err := send(&part); err != nil || !resp.Success {
			return err
		}
		*resp = raft.AppendEntriesResponse{}
		rest.Entries, rest.PrevLogEntry, rest.PrevLogTerm = rest.Entries[maxCatchUpBatch:], last.Index, last.Term
	}
	return send(&rest)
}
