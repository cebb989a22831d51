// Package clusterfile is the cluster file as the packages of resources and fence devices see it: the keys of an entry of
// theirs, and a File that reads values and reports what is wrong with line, column and remedy. What YAML is only
// cmd/picket/config knows.
package clusterfile

import (
	"errors"
	"fmt"
	"iter"
	"time"
)

// Position is somewhere in the file; only the File that gave it looks inside.
type Position any

// Field is a key with what stands behind it.
type Field struct {
	Name string
	Key  Position
	Val  Position // nil where nothing stands behind the key
}

// Pos is the place to blame for a field: its value, or its key where there is none.
func (f Field) Pos() Position {
	if f.Val == nil {
		return f.Key
	}
	return f.Val
}

// File reads values. What is not as it should be each reader reports itself, and returns false, nothing or the default.
type File interface {
	// Fail refuses the file for what is wrong at a place; fix says what to write, "" where the text says it all. Warn
	// does not refuse it.
	Fail(at Position, fix, format string, args ...any)
	Warn(at Position, fix, format string, args ...any)
	// Text reads text on one line, Bool true or false, Duration a time of lo to hi, Interface the name of a NIC.
	Text(f Field, what, example string) (string, bool)
	Bool(f Field, what string) bool
	Duration(f Field, what string, def, lo, hi time.Duration) time.Duration
	Interface(f Field) string
	// Texts reads a list of texts, or a single one without blanks; each names one of them.
	Texts(f Field, what, example, each string) []string
	// Fields reads a mapping, IsMapping reports whether a value is one, and Known refuses a key that is none of some.
	Fields(f Field, what, example string) []Field
	IsMapping(f Field) bool
	Known(f Field, what string, known ...string) bool
}

// Entry is an entry of a list that is of one kind.
type Entry struct {
	File
	// What names the entry in messages: "a resource of group web".
	What string
	// At is where it stands.
	At Position
	// Own are the keys of its kind, in the order of the file; one of another kind is refused on the way.
	Own iter.Seq[Field]
	// Unsure says that a key of the entry was not known: it may be the one that is missing.
	Unsure bool
	// Bad reports whether anything was refused since the first of Own was read.
	Bad func() bool
}

// Refuse rejects the file because of an error, with the fix that a *ValueError carries. A nil error is ignored.
func (e *Entry) Refuse(at Position, err error) {
	if invalid, ok := errors.AsType[*ValueError](err); ok {
		e.Fail(at, invalid.Fix, "%s", invalid.Problem)
	} else if err != nil {
		e.Fail(at, "", "%s", err)
	}
}

// ValueError describes an invalid value and how to correct it.
type ValueError struct {
	Problem, Fix string
}

// Invalid returns a *ValueError. Its arguments are in the same order as those of File.Fail.
func Invalid(fix, format string, args ...any) error {
	return &ValueError{Problem: fmt.Sprintf(format, args...), Fix: fix}
}

// Error returns the problem followed by the fix.
func (e *ValueError) Error() string { return e.Problem + ": " + e.Fix }
