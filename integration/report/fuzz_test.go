package main

import (
	"bytes"
	"io"
	"testing"
)

// FuzzEvents checks that the recorder does not panic on the output of go test -json, mixed with anything that a
// crashing test may print.
func FuzzEvents(f *testing.F) {
	f.Add([]byte(`{"Action":"pass","Package":"p","Test":"T"}` + "\n"))
	f.Add([]byte("panic: oops\n{\"Action\":\"output\"}\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var out bytes.Buffer
		r := newRecorder(&out, "tier", io.Discard)
		_ = r.recordEvents(t.Context(), bytes.NewReader(b)) // An error is an acceptable result.
	})
}
