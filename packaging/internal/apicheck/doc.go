// Package apicheck verifies that programs written against the Go client of the last release still compile. Its test
// needs git and the go command:
//
//	go test -tags integration ./packaging/internal/apicheck
package apicheck
