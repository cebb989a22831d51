package web

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// These constants limit the load that CacheAndLimit lets through.
const (
	// cacheTTL is the maximum age of a cached response.
	cacheTTL = time.Second
	// MaxBusy is the maximum number of uncached requests that are handled concurrently.
	MaxBusy = 2
)

// CacheAndLimit wraps the control API so that many browsers cost the daemon about as much as one. The
// responses that every page polls are computed at most once per second. At most MaxBusy other
// requests run concurrently. Event streams are not limited, because they are idle most of the time.
func CacheAndLimit(api http.Handler) http.Handler {
	cache := map[string]*cacheEntry{"/v1/status": {}, "/v1/fence-history": {}, "/v1/history": {}, "/v1/alerts": {}}
	busy := make(chan struct{}, MaxBusy)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		entry := cache[r.URL.Path]
		switch {
		case r.URL.Path == "/v1/events":
			api.ServeHTTP(w, r)
		case entry != nil:
			entry.get(api, r).writeTo(w)
		default:
			select {
			case busy <- struct{}{}:
				defer func() { <-busy }()
				api.ServeHTTP(w, r)
			case <-time.After(ioTimeout):
				control.WriteError(w, 0,
					control.Unavailable("", "this node is busy with other web UI requests", "try again in a moment"))
			case <-r.Context().Done():
			}
		}
	})
}

// cacheEntry holds the latest response of one route.
type cacheEntry struct {
	mu       sync.Mutex // Concurrent requests wait for the lock and then share the response.
	response *cachedResponse
}

func (e *cacheEntry) get(api http.Handler, r *http.Request) *cachedResponse {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.response == nil || time.Since(e.response.created) > cacheTTL {
		e.response = &cachedResponse{header: http.Header{}, status: http.StatusOK}
		// Other clients use the response too, so this client must not cancel it.
		api.ServeHTTP(e.response, r.WithContext(context.WithoutCancel(r.Context())))
		e.response.created = time.Now()
	}
	return e.response
}

// cachedResponse is an http.ResponseWriter that records a response so that it can be sent repeatedly.
type cachedResponse struct {
	header  http.Header
	status  int
	body    []byte
	created time.Time
}

// Header returns the recorded header.
func (a *cachedResponse) Header() http.Header { return a.header }

// WriteHeader records the status code.
func (a *cachedResponse) WriteHeader(status int) { a.status = status }

// Write appends b to the recorded body.
func (a *cachedResponse) Write(b []byte) (int, error) {
	a.body = append(a.body, b...)
	return len(b), nil
}

func (a *cachedResponse) writeTo(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(ioTimeout))
	w.Header().Set("Content-Type", a.header.Get("Content-Type"))
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body)
}
