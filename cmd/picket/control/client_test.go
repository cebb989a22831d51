package control

import (
	"encoding/json"
	"testing"
)

// FuzzAnswers decodes arbitrary response bodies, as a client would if another program had taken over the
// socket, and checks that every decoded value can be encoded again.
func FuzzAnswers(f *testing.F) {
	f.Add([]byte(`{"error":{"class":"refused","text":"no"}}`))
	f.Add([]byte(`{"cluster":"prod","nodes":[{}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var w wireError
		if json.Unmarshal(body, &w) == nil && w.Error != nil {
			_ = w.Error.Error()
		}
		var s Status
		var e Event
		var a Answer
		for _, into := range []any{&s, &e, &a} {
			if json.Unmarshal(body, into) != nil {
				continue
			}
			if _, err := json.Marshal(into); err != nil {
				t.Fatalf("decoded %q, but cannot encode it: %v", body, err)
			}
		}
	})
}
