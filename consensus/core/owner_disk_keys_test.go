package core

import (
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestFileSystemsOnOneDiskShareTheirKey checks that the second partition of a disk that has come from another group does
// not get a later key, which the health check of the first would take for that of a later owner.
func TestFileSystemsOnOneDiskShareTheirKey(t *testing.T) {
	m := diskClaims{shared: &shared{}, record: func() {}}
	m.history.releasedAt = map[groupClaim]uint64{{"web", "disk"}: 20}
	l := &localGroup{name: "db", epoch: 10}
	for i, device := range []string{"/dev/vdb1", "/dev/vdb2"} {
		r := state.ResourceConfig{ID: ids.Resource(device), Filesystem: &state.FilesystemResource{Device: device, Reserve: true}}
		l.held, m.st.Index = append(l.held, r), uint64(21+i)
		d := state.Disk{Resource: r.ID, Device: device, Claims: []state.Claim{{What: device}, {What: "disk"}}}
		if key := m.chooseKey(l, &state.Group{}, d); key != 21 {
			t.Errorf("%s has the key %d, want 21", device, key)
		}
	}
}
