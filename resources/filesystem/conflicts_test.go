package filesystem

import (
	"fmt"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/kind"
)

// TestConflictCandidatesAreBounded checks that at most two candidates are kept, no matter how many file systems
// are added.
func TestConflictCandidatesAreBounded(t *testing.T) {
	var mounted conflictCandidates
	for i := range 5000 {
		mounted = mounted.add(&groupFilesystem{Member: &kind.Member{Group: ids.Group(fmt.Sprint(i / 10))}})
	}
	if len(mounted) != 2 {
		t.Errorf("%d conflict candidates are kept, want 2", len(mounted))
	}
}
