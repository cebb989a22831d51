package witnessd

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/witness"
)

// FuzzRequests checks that for any sequence of requests, a record stays small and a claimed vote never gets a
// different claim, not even after a withdrawal.
func FuzzRequests(f *testing.F) {
	f.Add([]byte(`{"cluster":"c1","op":"offer","epoch":5,"keys":["aa","bb"]}
{"cluster":"c1","op":"claim","epoch":5,"claim":{"by":"node1"}}
{"cluster":"c1","op":"claim","epoch":5,"claim":{"by":"node2"}}
{"cluster":"c1","op":"withdraw","epoch":5}
{"cluster":"c1","op":"offer","epoch":5}
`))
	f.Fuzz(func(t *testing.T, lines []byte) {
		r, claims := record{Cluster: "c1"}.withNodeKeysAndCaller(caller{}, witness.Request{Cluster: "c1", Keys: []string{"aa"}}), map[vote.Epoch]vote.Claim{}
		for conn := witness.NewConn(bytes.NewBuffer(lines)); ; {
			var req witness.Request
			if conn.Receive(&req) != nil {
				return
			}
			if next, err := r.apply(caller{"aa", "node1"}, req, time.Time{}); err == nil {
				r = next
			}
			for e, c := range r.Votes {
				if was := claims[e]; was.By != "" && was != c {
					t.Fatalf("claimed vote %s changed from %+v to %+v", e, was, c)
				}
				claims[e] = c
			}
			if text, err := json.Marshal(r); err != nil || len(text) > 5000 {
				t.Fatalf("%d bytes, %v", len(text), err)
			}
		}
	})
}

// FuzzFile checks that no arbitrary file content is accepted as having a valid seal.
func FuzzFile(f *testing.F) {
	f.Add([]byte(`{"cluster":"c1","votes":{"5":{"by":"","entry":0}}}` + "\n00\n"))
	d := &stateDir{path: f.TempDir()}
	f.Fuzz(func(t *testing.T, text []byte) {
		must(t, os.WriteFile(d.recordPath("shop"), text, 0o600))
		if _, original, _ := d.readRecord("shop"); original {
			t.Error("arbitrary file content was accepted as having a valid seal")
		}
	})
}
