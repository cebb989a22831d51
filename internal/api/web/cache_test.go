package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestSlowRouteDoesNotDelayTheStatus(t *testing.T) {
	entered := make(chan struct{})
	h := CacheAndLimit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/alerts" {
			close(entered)
			<-t.Context().Done()
		}
	}))
	go h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/alerts", nil))
	<-entered
	h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/status", nil))
}
