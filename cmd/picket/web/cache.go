package web

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// fresh is how old an answer may be that many readers share. MaxBusy is how many other answers are made at once.
const (
	cacheTTL = time.Second
	MaxBusy  = 2
)

// CacheAndLimit makes many readers cost the daemon about as much as one: status and fence history, which every page polls, are
// made once a second at most, and few other answers at the same time. Event streams are not limited, since they mostly
// wait.
func CacheAndLimit(api http.Handler) http.Handler {
	var mu sync.Mutex
	cache := map[string]*cachedResponse{}
	busy := make(chan struct{}, MaxBusy)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/events":
			api.ServeHTTP(w, r)
		case "/v1/status", "/v1/fence-history":
			mu.Lock() // whoever comes meanwhile gets the same answer
			a := cache[r.URL.Path]
			if a == nil || time.Since(a.created) > cacheTTL {
				a = &cachedResponse{header: http.Header{}, status: http.StatusOK}
				api.ServeHTTP(a, r.WithContext(context.WithoutCancel(r.Context()))) // it is for the others, too
				a.created = time.Now()
				cache[r.URL.Path] = a
			}
			mu.Unlock()
			a.writeTo(w)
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

// cachedResponse is an http.ResponseWriter that keeps the answer.
type cachedResponse struct {
	header  http.Header
	status  int
	body    []byte
	created time.Time
}

// Header returns the header.
func (a *cachedResponse) Header() http.Header { return a.header }

// WriteHeader keeps the status.
func (a *cachedResponse) WriteHeader(status int) { a.status = status }

// Write keeps a part of the body.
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
