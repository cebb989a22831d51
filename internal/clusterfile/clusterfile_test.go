package clusterfile

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// recordingFile is a File that records the problems and fixes that are passed to Fail.
type recordingFile struct {
	File
	got []ValueError
}

func (f *recordingFile) Fail(_ Position, fix, format string, args ...any) {
	f.got = append(f.got, ValueError{Problem: fmt.Sprintf(format, args...), Fix: fix})
}

func TestRefuseKeepsColonsInValues(t *testing.T) {
	var f recordingFile
	e := Entry{File: &f}
	e.FailIfError(nil, nil)
	e.FailIfError(nil, NewValueError("set 'type: nfs'", "device %q is invalid", "a: b"))
	e.FailIfError(nil, errors.New("open: no such file"))
	want := []ValueError{{Problem: `device "a: b" is invalid`, Fix: "set 'type: nfs'"}, {Problem: "open: no such file"}}
	if !slices.Equal(f.got, want) {
		t.Errorf("got %q, want %q", f.got, want)
	}
}
