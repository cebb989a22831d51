package mesh

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// FuzzAnswer checks that readResponse never returns more than its limit, and returns an error for anything but
// a successful response.
func FuzzAnswer(f *testing.F) {
	f.Add(http.StatusOK, []byte("fine"))
	f.Add(statusRemote, []byte(`{"code":"BUSY","msg":"wait"}`))
	f.Add(statusRemote, []byte(`[]`))
	f.Add(http.StatusTeapot, []byte{})
	f.Fuzz(func(t *testing.T, status int, body []byte) {
		out, err := readResponse(&http.Response{StatusCode: status, Body: io.NopCloser(bytes.NewReader(body))}, 1000)
		if err == nil && (status != http.StatusOK || !bytes.Equal(out, body) || len(out) > 1000) {
			t.Fatalf("a response with status %d and %d bytes was wrongly accepted", status, len(out))
		}
	})
}

// FuzzRequest checks the validation of a request's method and body before they reach a handler. Unauthenticated
// join requests go through the same readBody.
func FuzzRequest(f *testing.F) {
	f.Add("relay/node2", []byte("{}"))
	f.Add("//", []byte{})
	f.Add("/a", make([]byte, 2000))
	f.Fuzz(func(t *testing.T, method string, body []byte) {
		if isValidMethod(method) && (method == "" || len(method) > maxMethod || strings.Contains(method, "..") || strings.HasPrefix(method, "/")) {
			t.Fatalf("%q was accepted as a method name", method)
		}
		w := httptest.NewRecorder()
		got, err := readBody(w, httptest.NewRequest(http.MethodPost, "/join", bytes.NewReader(body)), 1000)
		if (err == nil) != (len(body) <= 1000) || (err == nil && !bytes.Equal(got, body)) {
			t.Fatalf("%d bytes: %v", len(body), err)
		}
		writeResponse(w, got, err, 500)
		if w.Code == http.StatusOK && w.Body.Len() > 500 {
			t.Fatalf("the response has %d bytes, want at most 500", w.Body.Len())
		}
	})
}
