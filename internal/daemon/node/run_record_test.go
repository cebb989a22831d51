package node

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// TestRunRecordFollowsEveryChange checks that the writer never reuses the encoding of an entry that has changed.
func TestRunRecordFollowsEveryChange(t *testing.T) {
	held, other := []state.ResourceConfig{{ID: "a"}}, []state.ResourceConfig{{ID: "b"}}
	db, path := core.RunEntry{Group: "db", Epoch: 1, Held: other}, filepath.Join(t.TempDir(), "run.json")
	var w runRecordWriter
	for _, want := range [][]core.RunEntry{
		{db},
		{db, {Group: "web", Epoch: 2, Held: held}},
		{db, {Group: "web", Epoch: 2, Held: held, Armed: time.Second}},
		{{Group: "web", Epoch: 2, Held: other, Armed: time.Second}},
		{{Group: "web", Epoch: 2, Held: other, Dropped: held, Armed: time.Second}},
		{{Group: "web", Epoch: 2, DiskKeys: []core.DiskKey{}}},
		{{Group: "web", Epoch: 2, DiskKeys: []core.DiskKey{{Key: 7}}}},
		{},
	} {
		err := w.write(path, "boot", want)
		if got, ok := readRunRecord(path, "boot"); err != nil || !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("read %+v, want %+v; error %v", got, want, err)
		}
		_ = os.Remove(path)
		_, err = w.restoreIfMissing(path)
		if got, ok := readRunRecord(path, "boot"); err != nil || !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("restored %+v, want %+v; error %v", got, want, err)
		}
	}
}
