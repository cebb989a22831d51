// Package apicheck verifies that programs written against the Go client of the last release still compile.
//
// It consists of tests, which need git and the go command:
//
//	go test -tags integration ./packaging/internal/apicheck
//
// The exported API of the last commit in integration/history.Releases is compared with that of the working tree, using
// golang.org/x/exp/apidiff. Only changes that concern cmd/picket/control or consensus/reason count. The
// value of a constant may change, unless the constant is a reason code.
package apicheck
