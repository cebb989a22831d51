package headline

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestFailedOverGroupsIgnoresEarlierLosses checks that the headline about a lost node describes its latest
// loss. An earlier loss contributes neither its groups nor its downtime, even if a wrong clock has recorded
// that the node has been up since before then.
func TestFailedOverGroupsIgnoresEarlierLosses(t *testing.T) {
	s := control.Status{
		Groups: []control.GroupStatus{{Name: "db", State: "running", Owner: "node2"}, {Name: "web", State: "running", Owner: "node2"}},
		Lately: []control.Happening{
			{Time: now, Group: "db", Lost: "node1", Count: 2, DownMS: 18000, MostMS: 18000, Last: &control.Downtime{DownMS: 3000, MostMS: 3000}},
			{Time: now.Add(-time.Minute), Group: "web", Lost: "node1", Count: 1, DownMS: 16000, MostMS: 16000},
		},
	}
	if groups, all := failedOverGroups(&s, "node1", time.Time{}); !slices.Equal(groups, []string{"db"}) || all.DownMS != 3000 {
		t.Errorf("failedOverGroups returned %v with a downtime of %d ms, want [db] and 3000 ms", groups, all.DownMS)
	}
	if got, want := DescribeRecurrence(s.Lately[0]), ", 2 times in the last 24 hours, the longest for 18.0s"; got != want {
		t.Errorf("Recurrence returned %q, want %q", got, want)
	}
}
