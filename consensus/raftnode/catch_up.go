package raftnode

import "github.com/hashicorp/raft"

// These constants limit a request outside of a stream, unless it has only one entry. Raft falls back to such requests when a stream
// fails, and repeats them unchanged, so a request that a slow link cannot carry within the timeout would never succeed.
const (
	maxCatchUpBatch = 64
	maxCatchUpBytes = 64 << 10
)

// firstPartLength returns how many of the entries fit into one request.
func firstPartLength(entries []*raft.Log) int {
	size := 0
	for i, l := range entries {
		if size += len(l.Data); i == maxCatchUpBatch || i > 0 && size > maxCatchUpBytes {
			return i
		}
	}
	return len(entries)
}

// appendInParts passes the entries of req to send in consecutive requests, until one fails or is rejected. send must store each
// response in resp.
func appendInParts(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, send func(*raft.AppendEntriesRequest) error) error {
	rest := *req
	for n := firstPartLength(rest.Entries); n < len(rest.Entries); n = firstPartLength(rest.Entries) {
		part, last := rest, rest.Entries[n-1]
		part.Entries, part.LeaderCommitIndex = rest.Entries[:n], min(rest.LeaderCommitIndex, last.Index)
		if err := send(&part); err != nil || !resp.Success {
			return err
		}
		*resp = raft.AppendEntriesResponse{}
		rest.Entries, rest.PrevLogEntry, rest.PrevLogTerm = rest.Entries[n:], last.Index, last.Term
	}
	return send(&rest)
}
