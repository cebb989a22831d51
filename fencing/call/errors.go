package call

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Fault classifies what went wrong with a server.
type Fault string

// The kinds.
const (
	FaultUnreachable Fault = "unreachable" // nothing came back, or there is no route or no such name
	FaultRefused     Fault = "refused"     // the machine answers, but nothing listens on the port
	FaultLogin       Fault = "login"       // wrong user or password
	FaultPrivilege   Fault = "privilege"   // the account may not do this
	FaultSuite       Fault = "suite"       // no common cipher
	FaultBusy        Fault = "busy"        // no session slot is free, or an earlier call still runs
	FaultTimeout     Fault = "timeout"     // it answered at first and not in time later
	FaultPassword    Fault = "password"    // our own password file or environment is not usable
	FaultIdentity    Fault = "identity"    // it switches another machine, or none that is meant
	FaultState       Fault = "state"       // the machine's state allows no such command: it is so already
	FaultProtocol    Fault = "protocol"    // it answered something that makes no sense, or cannot do what is asked
)

// Error is one sentence that names the server and what to check. It holds no secret.
type Error struct {
	Fault Fault
	msg   string
	err   error
}

// NewError makes an error of a whole sentence.
func NewError(fault Fault, cause error, msg string) *Error {
	return &Error{Fault: fault, err: cause, msg: msg}
}

// Error is the sentence.
func (e *Error) Error() string { return e.msg }

// Unwrap is the cause, or nil.
func (e *Error) Unwrap() error { return e.err }

// FaultOf is the kind of an error of this package, or "".
func FaultOf(err error) Fault {
	var e *Error
	if errors.As(err, &e) {
		return e.Fault
	}
	return ""
}

// Errorf makes an error whose sentence begins with the server's name.
func (s *Server) Errorf(fault Fault, cause error, format string, args ...any) *Error {
	return &Error{Fault: fault, err: cause, msg: s.describe() + " " + fmt.Sprintf(format, args...)}
}

// IsExpired reports whether ctx has ended or is about to: a socket's deadline set from ctx's fires a
// little before ctx itself does.
func IsExpired(ctx context.Context) bool {
	at, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && time.Until(at) < 5*time.Millisecond
}

// LoginBackoff is the pause after that many refused logins in a row. The first is short, because lost packets can look
// like a refusal. The others keep it at two refusals a minute: an iDRAC blocks an address after three or more.
func LoginBackoff(refusals int) time.Duration {
	if refusals <= 1 {
		return 10 * time.Second
	}
	return min(time.Minute<<min(refusals-2, 6), time.Hour)
}
