package call

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Fault classifies an error in the communication with a server.
type Fault string

// The Fault values.
const (
	FaultUnreachable Fault = "unreachable" // no response, no route, or an unresolvable name
	FaultRefused     Fault = "refused"     // the host is up, but nothing listens on the port
	FaultLogin       Fault = "login"       // wrong user name or password
	FaultPrivilege   Fault = "privilege"   // the account lacks the permission
	FaultSuite       Fault = "suite"       // no common cipher suite
	FaultBusy        Fault = "busy"        // no free session slot, or an earlier call is still running
	FaultTimeout     Fault = "timeout"     // the server responded at first, and then timed out
	FaultPassword    Fault = "password"    // the local password file or environment is unusable
	FaultIdentity    Fault = "identity"    // the server controls another machine or lacks the intended one
	FaultState       Fault = "state"       // the machine is already in the requested state
	FaultProtocol    Fault = "protocol"    // an invalid response, or an unsupported request
)

// Error is an error from a call to a server. Its message is one sentence that names the server and tells the
// operator what to check. The message contains no secrets.
type Error struct {
	// Fault classifies the error.
	Fault Fault
	msg   string
	err   error
}

// NewError returns an Error whose complete message is msg. cause may be nil.
func NewError(fault Fault, cause error, msg string) *Error {
	return &Error{Fault: fault, err: cause, msg: msg}
}

// Error returns the message.
func (e *Error) Error() string { return e.msg }

// Unwrap returns the underlying error, or nil if there is none.
func (e *Error) Unwrap() error { return e.err }

// FaultOf returns the Fault of the first [*Error] in err's tree, or "" if there is none.
func FaultOf(err error) Fault {
	var e *Error
	if errors.As(err, &e) {
		return e.Fault
	}
	return ""
}

// Errorf returns an Error whose message is the server's name followed by the formatted text. cause may be nil.
func (s *Server) Errorf(fault Fault, cause error, format string, args ...any) *Error {
	return &Error{Fault: fault, err: cause, msg: s.describe() + " " + fmt.Sprintf(format, args...)}
}

// IsExpired reports whether ctx is done or within 5 ms of its deadline. The margin is needed because a socket
// deadline that is copied from ctx fires slightly before ctx does.
func IsExpired(ctx context.Context) bool {
	at, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && time.Until(at) < 5*time.Millisecond
}

// LoginBackoff returns how long to wait after the given number of consecutive refused logins. The first pause
// is short, because packet loss can look like a refusal. Later pauses allow at most two refusals a minute,
// because an iDRAC blocks an address after three or more.
func LoginBackoff(refusals int) time.Duration {
	if refusals <= 1 {
		return 10 * time.Second
	}
	return min(time.Minute<<min(refusals-2, 6), time.Hour)
}
