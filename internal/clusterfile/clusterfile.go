// Package clusterfile defines the interface through which resource and fence device packages read their entries
// in the cluster configuration. An Entry provides the keys, and a File reads their values and reports each
// problem with its line, column and fix. Only internal/config depends on the YAML parser.
package clusterfile

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/display"
)

// Position is an opaque location in the file. Only the File that produced it can interpret it.
type Position any

// Field is a key together with its value.
type Field struct {
	Name string
	Key  Position
	Val  Position // nil if the key has no value
}

// Pos returns the position at which to report a problem with the field: that of its value, or that of its key
// if it has no value.
func (f Field) Pos() Position {
	if f.Val == nil {
		return f.Key
	}
	return f.Val
}

// File reads the values of fields. If a value is invalid, the method that reads it reports the problem itself,
// and returns false, an empty result or the default. The parameter what names the value in messages, and
// example shows a valid value.
type File interface {
	// Fail reports a problem that makes the configuration invalid. fix explains how to correct it, and is empty
	// if the message is sufficient. Warn reports a problem that leaves the configuration valid.
	Fail(at Position, fix, format string, args ...any)
	Warn(at Position, fix, format string, args ...any)
	// Unsafe reports a problem that can lose data, run a service twice or leak a secret. It makes a new file
	// invalid, but not a stored one, so the caller must go on reading.
	Unsafe(at Position, fix, format string, args ...any)
	// Text reads a single line of text, and Bool reads true or false. Duration reads a duration between lo and
	// hi. Interface reads the name of a network interface.
	Text(f Field, what, example string) (string, bool)
	Bool(f Field, what string) bool
	Duration(f Field, what string, def, lo, hi time.Duration) time.Duration
	Interface(f Field) string
	// Texts reads a list of strings. It also accepts a single string without spaces or commas. each names one
	// element in messages.
	Texts(f Field, what, example, each string) []string
	// Fields reads a mapping, and IsMapping reports whether a value is a mapping. Known reports whether the
	// field's key is in known, and reports an error if it is not.
	Fields(f Field, what, example string) []Field
	IsMapping(f Field) bool
	Known(f Field, what string, known ...string) bool
}

// Entry is a list entry of one kind, such as a resource or a fence device.
type Entry struct {
	File
	// What names the entry in messages, for example "a resource of group web".
	What string
	// LabelFormat turns the name of a key into that of its value in messages, as "%s of group web" does. It may be empty.
	LabelFormat string
	// At is the position of the entry.
	At Position
	// Own yields the fields that belong to the entry's kind, in file order. Iterating over it also reports any
	// key that belongs to another kind as an error.
	Own iter.Seq[Field]
	// Unsure is set if the entry has an unknown key. That key may be a misspelling of a required key, so the
	// reader should not also report the required key as missing.
	Unsure bool
	// Bad reports whether any error has been reported since the entry was handed to its kind.
	Bad func() bool
	// Int reads a whole number between lo and hi. RawText is like Text, but accepts line breaks and other control
	// characters. IsList reports whether a value is a list. They report problems as the methods of File do.
	Int     func(f Field, what string, lo, hi int) int
	RawText func(f Field, what, example string) (string, bool)
	IsList  func(f Field) bool
	// Arguments is like Texts, but an element may be {file: PATH}. It then yields the path, and fileArgs has its index.
	Arguments func(f Field, what, example, each string) (args []string, fileArgs []int)
	// IsLiteral reports whether the user has declared that a line which looks like a secret is none.
	IsLiteral func(at Position) bool
}

// Label names the value of f in messages.
func (e *Entry) Label(f Field) string {
	return strings.Replace(cmp.Or(e.LabelFormat, "%s"), "%s", f.Name, 1)
}

// FailIfError calls Fail for err, with the fix that a *ValueError carries. It ignores a nil error.
func (e *Entry) FailIfError(at Position, err error) {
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

// NewValueError returns a *ValueError. Its arguments are in the same order as those of File.Fail.
func NewValueError(fix, format string, args ...any) error {
	return &ValueError{Problem: fmt.Sprintf(format, args...), Fix: fix}
}

// Error returns the problem followed by the fix.
func (e *ValueError) Error() string { return e.Problem + ": " + e.Fix }

// Clip prepares text from the file for use in a message.
func Clip(s string) string {
	return display.Inline(display.Truncate(strings.ReplaceAll(s, "\t", " "), 60))
}
