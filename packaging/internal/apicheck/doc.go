// Package apicheck verifies that programs written against the last release of this module still compile.
//
// It consists of tests, which need git and the go command:
//
//	go test -tags integration ./packaging/internal/apicheck
//
// The exported API of the last commit in integration/history.Releases is compared with that of the working tree, using
// golang.org/x/exp/apidiff. Main packages, internal packages and test-support packages are exempt. A name may be
// changed, and a type may move to another package, provided that the old name remains as an alias or a wrapper. The
// value of a constant may change, unless the constant is a reason code.
package apicheck
