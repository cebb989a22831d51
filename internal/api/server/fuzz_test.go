package server

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http/httptest"
	"testing"
)

// FuzzOperate sends arbitrary request bodies to POST /v1/operate as root, and checks that every response is
// valid JSON.
func FuzzOperate(f *testing.F) {
	f.Add([]byte(`{"kind":"node-standby","node":"node1"}`))
	f.Add([]byte(`{"kind":"apply","text":"cluster: x"}{}`))
	f.Add([]byte(`{"kind":"fence-confirm","node":"node1","reason":"` + "\x00" + `"}`))
	b := &fakeBackend{}
	s := NewServer(b, discardLogger(), Options{})
	f.Fuzz(func(t *testing.T, body []byte) {
		w := httptest.NewRecorder()
		r := httptest.NewRequest("POST", "/v1/operate", bytes.NewReader(body))
		s.handleOperate(w, r.WithContext(context.WithValue(r.Context(), connKey{}, &limitedConn[Peer]{listener: &limitedListener[Peer]{}, client: Peer{Known: true}})))
		if !json.Valid(w.Body.Bytes()) {
			t.Fatalf("the response is not valid JSON: %q", w.Body.String())
		}
	})
}
