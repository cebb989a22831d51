package control

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/atomicfile"
)

// Class categorizes an [Error] by what the caller can do about it. Each class has an exit code and an HTTP
// status.
type Class string

// The classes of errors.
const (
	// ClassUsage means that the request is invalid, for example because of an unknown name or a bad value. The
	// exit code is 2, and the HTTP status is 400, or 404 for an unknown route.
	ClassUsage Class = "usage"
	// ClassRefused means that the request is valid, but the cluster's rules or the caller's permissions forbid
	// it. The exit code is 4, and the HTTP status is 409, or 403 if permission is denied.
	ClassRefused Class = "refused"
	// ClassUnavailable means that there is no daemon, no leader or no quorum, or that the daemon is too busy.
	// Nothing was changed, so it is safe to retry. The exit code is 3, and the HTTP status is 503.
	ClassUnavailable Class = "unavailable"
	// ClassUnknown means that a change was submitted and its outcome is unknown, for example after a timeout or
	// the loss of the leader. The change may still take effect, so check the status before you retry. The exit
	// code is 3, and the HTTP status is 504.
	ClassUnknown Class = "unknown"
	// ClassInternal means that an error occurred in picket itself. The exit code is 1, and the HTTP status is
	// 500.
	ClassInternal Class = "internal"
)

// The exit codes of all picket commands.
const (
	ExitOK          = 0 // success
	ExitDegraded    = 1 // the cluster works but is degraded, or the command failed
	ExitUsage       = 2 // the command line or a file is invalid
	ExitUnavailable = 3 // there is no daemon or no quorum
	ExitRefused     = 4 // the request is valid but was refused
	ExitDown        = 5 // picket status --check: a service that should be running is down
	ExitUnserved    = 6 // picket import: the result omits a replicated service
	ExitTimeout     = 7 // a wait timed out, and the cluster reports that the condition does not hold
	ExitNotAchieved = 8 // --wait: the command was accepted, but the cluster failed to carry it out or gave it up
)

// Error is an error of the control API. It is sent as JSON, so a client receives the same fields that the
// daemon set. Programs should test Class and Code, because the texts can change in any release.
type Error struct {
	// Class tells the caller how to react, and in particular whether a retry is safe.
	Class Class `json:"class"`
	// Code is a stable reason code, such as "REFUSED_OWNED". It is empty if no code applies.
	Code string `json:"code,omitempty"`
	// Text describes the problem in one sentence.
	Text string `json:"text"`
	// Action suggests how to fix the problem. It is empty if there is nothing to suggest.
	Action string `json:"action,omitempty"`
}

// Error returns Text, followed by Action if there is one.
func (e *Error) Error() string {
	if e.Action == "" {
		return e.Text
	}
	return e.Text + "; " + e.Action
}

// ExitCode returns the exit code for the error's class.
func (e *Error) ExitCode() int {
	switch e.Class {
	case ClassUsage:
		return ExitUsage
	case ClassRefused:
		return ExitRefused
	case ClassUnavailable, ClassUnknown:
		return ExitUnavailable
	}
	return ExitDegraded
}

// HTTPStatus returns the HTTP status for the error's class.
func (e *Error) HTTPStatus() int {
	switch e.Class {
	case ClassUsage:
		return http.StatusBadRequest
	case ClassRefused:
		return http.StatusConflict
	case ClassUnavailable:
		return http.StatusServiceUnavailable
	case ClassUnknown:
		return http.StatusGatewayTimeout
	}
	return http.StatusInternalServerError
}

// WriteError writes e as an error response in the format of the control API, for use by other HTTP handlers. If
// status is 0, it uses the status of the error's class.
func WriteError(w http.ResponseWriter, status int, e *Error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(cmp.Or(status, e.HTTPStatus()))
	_ = json.NewEncoder(w).Encode(wireError{Error: e})
}

// Refused returns an error of class [ClassRefused]. The code may be empty.
func Refused(code, text, action string) *Error {
	return &Error{Class: ClassRefused, Code: code, Text: text, Action: action}
}

// Unavailable returns an error of class [ClassUnavailable], which promises that nothing was changed. The code
// may be empty.
func Unavailable(code, text, action string) *Error {
	return &Error{Class: ClassUnavailable, Code: code, Text: text, Action: action}
}

// Usage returns an error of class [ClassUsage] whose text is formatted as by [fmt.Sprintf].
func Usage(format string, args ...any) *Error {
	return &Error{Class: ClassUsage, Text: fmt.Sprintf(format, args...)}
}

// ErrSlowClient reports that a reader does not keep up with an event stream. The emit function that a [Server]
// passes to its backend wraps it if a write fails, and [EventLog.Events] wraps it if the reader falls behind
// the stored events.
var ErrSlowClient = errors.New("the client is reading events too slowly")

// ExitCode returns the exit code for err. It is [ExitOK] for nil, the result of [Error.ExitCode] if err's chain
// contains an [*Error], and [ExitDegraded] otherwise.
func ExitCode(err error) int {
	var e *Error
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &e):
		return e.ExitCode()
	}
	return ExitDegraded
}

// wireError is the body of an error response.
type wireError struct {
	Error *Error `json:"error"`
}

// A daemon that cannot start has no socket on which to report the error, so it writes the error to a file in
// the socket's directory. That directory is under /run, which is in memory, so the write succeeds even if all
// disks are full. A clean stop of the systemd unit removes the file.

// startErrorFile is the name of the file that holds the error.
const startErrorFile = "does-not-start"

// startErrorMaxAge is how long the file remains valid. The service manager retries the start every few seconds,
// and each failure rewrites the file.
const startErrorMaxAge = time.Minute

// RecordStartError stores the error that prevents the daemon from starting in a file beside the given socket
// path, so that a [Client] can report it. If startErr is nil, it removes the file.
func RecordStartError(socket string, startErr error) error {
	path := filepath.Join(filepath.Dir(socket), startErrorFile)
	if startErr != nil {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		return atomicfile.WriteUnsynced(path, []byte(startErr.Error()), 0o644)
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ReadStartError returns the error that [RecordStartError] stored, or "" if there is none or it is out of date.
func ReadStartError(socket string) string {
	path := filepath.Join(filepath.Dir(socket), startErrorFile)
	st, err := os.Stat(path)
	if err != nil || time.Since(st.ModTime()) > startErrorMaxAge {
		return ""
	}
	b, _ := os.ReadFile(path)
	return strings.TrimSpace(string(b))
}
