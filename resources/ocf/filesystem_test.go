package ocf

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestFilesystemForceUnmountDefault checks that the Filesystem agent gets force_unmount=safe unless the cluster
// configuration sets that parameter.
func TestFilesystemForceUnmountDefault(t *testing.T) {
	for _, c := range []struct {
		agent  string
		params []state.Param
		want   []string
	}{
		{"Filesystem", nil, []string{"OCF_RESKEY_force_unmount=safe"}},
		{"Filesystem", []state.Param{{Name: "force_unmount", Value: "true"}}, []string{"OCF_RESKEY_force_unmount=true"}},
		{"apache", nil, nil},
	} {
		a := &Agent{opt: Options{Provider: "heartbeat", Agent: c.agent, Params: c.params}}
		if got, _, err := a.paramEnv(false); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s %v: %v, %v", c.agent, c.params, got, err)
		}
	}
}
