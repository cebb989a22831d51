package redact

import (
	"encoding/json"
	"testing"
)

func FuzzHideInJSON(f *testing.F) {
	f.Add([]byte(`{"id":"script:/bin/a::\"b","list":["follow:/x::y\\"]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if out := HideInJSON(data, func(string) string { return "\"hidden" }); json.Valid(data) && !json.Valid(out) {
			t.Errorf("%s becomes %s", data, out)
		}
	})
}
