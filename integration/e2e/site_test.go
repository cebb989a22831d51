//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"os"
)

// argSite is the argument that makes this test binary run siteMain on a lab machine.
const argSite = "serve-site"

// siteMain is a web service on port 8080. Its page /health fails while the file /run/site.sick exists.
func siteMain() error {
	mux := http.NewServeMux()
	mux.HandleFunc("/health", func(w http.ResponseWriter, _ *http.Request) {
		if _, err := os.Stat("/run/site.sick"); err == nil {
			http.Error(w, "sick", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	return http.ListenAndServe(":8080", mux)
}
