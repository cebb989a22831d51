package state_test

import (
	"encoding/json"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// FuzzToleratesLateWrites checks that a database whose options cannot be read keeps the storage drain.
func FuzzToleratesLateWrites(f *testing.F) {
	known := map[string]bool{`{"version":17}`: true, `{"max_loss":0}`: true, `{"max_loss":1}`: false, `{"max_loss":"0"}`: false, `{`: false, ``: false}
	for options := range known {
		f.Add(options)
	}
	f.Fuzz(func(t *testing.T, options string) {
		r := state.ResourceConfig{Copies: state.Promoted, Other: &state.Other{Kind: "postgresql", Options: []byte(options)}}
		got := r.ToleratesLateWrites()
		if want, ok := known[options]; ok && got != want || got && !json.Valid([]byte(options)) {
			t.Errorf("%q: got %t", options, got)
		}
	})
}
