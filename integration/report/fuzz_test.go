package main

import (
	"bytes"
	"io"
	"testing"
)

// FuzzEvents is what go test -json prints, with whatever a crashing test mixes into it.
func FuzzEvents(f *testing.F) {
	f.Add([]byte(`{"Action":"pass","Package":"p","Test":"T"}` + "\n"))
	f.Add([]byte("panic: oops\n{\"Action\":\"output\"}\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var out bytes.Buffer
		r := newRecorder(&out, "tier", io.Discard)
		_ = r.recordEvents(bytes.NewReader(b)) // an error is an answer too
	})
}
