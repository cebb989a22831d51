package web

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestMaskWebhooks(t *testing.T) {
	for text, want := range map[string]string{
		"webhook:https://example.org/c2354d53d2":      "webhook:https://example.org/***",
		`to webhook:http://h:80?a="1"&b=2:3: refused`: "to webhook:http://h:80/***: refused",
		"webhook:https://example.org/***3fa2c1":       "webhook:https://example.org/***3fa2c1",
	} {
		api := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(text) })
		response, got := httptest.NewRecorder(), ""
		MaskWebhooks(api).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/v1/alerts", nil))
		if err := json.Unmarshal(response.Body.Bytes(), &got); err != nil || got != want {
			t.Errorf("got %s and %v, want %q", response.Body, err, want)
		}
	}
}
