package raftnode

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// TestAppendInParts checks that the parts of a request continue each other, and that only the last one can report success.
func TestAppendInParts(t *testing.T) {
	req := &raft.AppendEntriesRequest{PrevLogEntry: 10, PrevLogTerm: 1, LeaderCommitIndex: 100}
	for i := range uint64(150) {
		req.Entries = append(req.Entries, &raft.Log{Index: 11 + i, Term: 2 + i/64})
	}
	parts := []string{"11+64 after 10/1, commit 74", "75+64 after 74/2, commit 100", "139+22 after 138/3, commit 100"}
	for _, failure := range []error{nil, os.ErrDeadlineExceeded} {
		for accepted := range len(parts) + 1 {
			var resp raft.AppendEntriesResponse
			var sent []string
			err := appendInParts(req, &resp, func(q *raft.AppendEntriesRequest) error {
				sent = append(sent, fmt.Sprintf("%d+%d after %d/%d, commit %d", q.Entries[0].Index, len(q.Entries), q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex))
				if len(sent) > accepted {
					return failure
				}
				resp.Success = true
				return nil
			})
			complete := accepted == len(parts)
			if !slices.Equal(sent, parts[:min(accepted+1, len(parts))]) || resp.Success != complete || (err != nil) != (!complete && failure != nil) {
				t.Errorf("%d parts accepted, then %v: sent %q, success %t, error %v", accepted, failure, sent, resp.Success, err)
			}
		}
	}
}

func TestPartsAreBoundedInBytes(t *testing.T) {
	req := new(raft.AppendEntriesRequest)
	for _, size := range []int{10, 3 * maxCatchUpBytes, maxCatchUpBytes / 2, maxCatchUpBytes / 2, 1} {
		req.Entries = append(req.Entries, &raft.Log{Data: make([]byte, size)})
	}
	var resp raft.AppendEntriesResponse
	var lengths []int
	err := appendInParts(req, &resp, func(q *raft.AppendEntriesRequest) error {
		lengths, resp.Success = append(lengths, len(q.Entries)), true
		return nil
	})
	if want := []int{1, 1, 2, 1}; err != nil || !slices.Equal(lengths, want) {
		t.Errorf("the parts have %v entries, want %v; error %v", lengths, want, err)
	}
}
