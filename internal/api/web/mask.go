package web

import (
	"net/http"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// webhookTargetPattern matches the ID of a webhook target in a JSON string, and captures what precedes its path and query.
// It skips the paths that are masked already, and the punctuation of a surrounding sentence.
var webhookTargetPattern = lazyregexp.New(`(webhook:(?i:https?)://[^\s"\\/?#]+)[/?#](?:[^\s"\\*]|\\.)(?:[:,;)]*(?:[^\s"\\:,;)]|\\.))*`)

// MaskWebhooks wraps the control API so that no response shows the path or query of a webhook, in which a short token cannot
// be recognized. Targets appear in alerts, conditions and events. The API must write each JSON value in one call.
func MaskWebhooks(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { api.ServeHTTP(maskingWriter{w}, r) })
}

type maskingWriter struct{ http.ResponseWriter }

// Write writes b with its webhooks masked.
func (w maskingWriter) Write(b []byte) (int, error) {
	_, err := w.ResponseWriter.Write(webhookTargetPattern.ReplaceAll(b, []byte("$1/***")))
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

// Unwrap lets an http.ResponseController flush the response and set its deadlines.
func (w maskingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
