package https

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestGetFirstReportsRejectedLogin checks that the failure of one server does not hide that the next server has
// rejected the credentials, which callers must see in order to stop retrying them.
func TestGetFirstReportsRejectedLogin(t *testing.T) {
	var clients []*Client
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusUnauthorized} {
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(s.Close)
		c, _ := newTestClient(t, s.Listener.Addr(), longTimeout)
		clients = append(clients, c)
	}
	c, response, err := GetFromFirstResponder(t.Context(), clients, "/")
	if err != nil || response.Status != http.StatusUnauthorized || c != clients[1] {
		t.Errorf("got status %d and error %v, want status 401 from the second server", response.Status, err)
	}
}
