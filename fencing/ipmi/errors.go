package ipmi

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"github.com/bougou/go-ipmi/pkg/client"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/names"
)

func (d *Device) errorf(fault call.Fault, cause error, format string, args ...any) *call.Error {
	return d.server.Errorf(fault, cause, format, args...)
}

// translateError converts an error from go-ipmi to a [*call.Error]. It detects a timeout from the call's ctx
// instead of from err, because go-ipmi does not reliably return context.DeadlineExceeded.
func (d *Device) translateError(ctx context.Context, w *guardedConn, operation string, err error) error {
	var own *call.Error
	if errors.As(err, &own) {
		return err
	}
	f := w.observations()
	var resp *types.ResponseError
	switch {
	case names.ExplainLookupError(err) != "":
		return d.errorf(call.FaultUnreachable, err, "cannot be resolved: %s", names.ExplainLookupError(err))
	case errors.Is(f.err, syscall.ECONNREFUSED):
		return d.errorf(
			call.FaultRefused,
			err,
			"refuses connections: nothing is listening on that UDP port; check its address and port, and that IPMI over LAN is enabled",
		)
	case isNoRoute(err), isNoRoute(f.err):
		return d.errorf(call.FaultUnreachable, err, "cannot be reached: no route; check its address and this node's network path to the BMC")
	case f.status != types.RmcpStatusCodeNoErrors:
		return d.handshakeError(f.status, err)
	case strings.Contains(err.Error(), client.ErrRAKPAuthentication.Error()):
		return d.errorf(
			call.FaultLogin,
			err,
			"does not accept user %s with this password; check the user name and the password file",
			d.opts.User,
		)
	case errors.As(err, &resp):
		return d.completionCodeError(operation, resp)
	case f.suiteMismatch:
		return d.errorf(
			call.FaultSuite,
			err,
			"offers weaker algorithms than cipher suite %d; enable the suite in the BMC or choose -C 3 or 17",
			d.opts.Suite,
		)
	case !f.heard:
		return d.errorf(
			call.FaultUnreachable,
			err,
			"does not answer; check its address, port and cable, and that IPMI over LAN is enabled",
		)
	case call.IsExpired(ctx) || f.timedOut:
		return d.errorf(call.FaultTimeout, err, "stopped answering during %s; check its load and the network path to it", operation)
	}
	return d.errorf(call.FaultProtocol, err, "sent a response to %s that is not valid IPMI 2.0; check its address, port and firmware", operation)
}

// handshakeError returns the error for an RMCP+ status code with which the BMC refused the handshake (IPMI 2.0
// table 13-15).
func (d *Device) handshakeError(code types.RmcpStatusCode, e error) error {
	switch code {
	case types.RmcpStatusCodeUnauthorizedName,
		types.RmcpStatusCodeInvalidNameLength,
		types.RmcpStatusCodeInvalidIntegrityCheckValue:
		return d.errorf(
			call.FaultLogin,
			e,
			"does not accept user %s with this password; check the user name and the password file",
			d.opts.User,
		)
	case types.RmcpStatusCodeInvalidRole, types.RmcpStatusCodeUnauthorizedRoleOfPriLevel:
		return d.errorf(
			call.FaultPrivilege,
			e,
			"does not allow user %s to log in as %s; raise the account's LAN privilege or choose another level with -L",
			d.opts.User,
			d.opts.Privilege,
		)
	case types.RmcpStatusCodeInvalidAuthAlg,
		types.RmcpStatusCodeInvalidIntegrityAlg,
		types.RmcpStatusCodeNoMatchingAuthPayload,
		types.RmcpStatusCodeNoMatchingIntegrityPayload,
		types.RmcpStatusCodeInvalidConfidentAlg,
		types.RmcpStatusCodeNoCipherSuiteMatch:
		return d.errorf(
			call.FaultSuite,
			e,
			"does not offer cipher suite %d; choose -C 3 or 17, or enable the suite in the BMC",
			d.opts.Suite,
		)
	case types.RmcpStatusCodeNoResToCreateSess, types.RmcpStatusCodeNoResToCreateSessAtRole,
		types.RmcpStatusCodeInvalidSessionID, types.RmcpStatusCodeInactiveSessionID:
		// Intel's boards also send the first of these for a cipher suite that they lack.
		return d.errorf(call.FaultBusy, e, "has no free session, or lacks cipher suite %d; check which other clients are logged in to it, "+
			"and try -C 3 or 17", d.opts.Suite)
	}
	return d.errorf(call.FaultProtocol, e, "refused the login with RMCP+ status %#02x; check its IPMI settings", uint8(code))
}

// completionCodeError returns the error for a command's completion code (IPMI 2.0 table 5-2).
func (d *Device) completionCodeError(operation string, e *types.ResponseError) error {
	switch cc := e.CompletionCode(); cc {
	case types.CodeInsufficientPrivilege,
		types.CodeSetSessionPrivilegeLevelLevelNotAvailable,
		types.CodeSetSessionPrivilegeLevelExceedsLimit:
		return d.errorf(
			call.FaultPrivilege,
			e,
			"denied user %s permission for %s as %s; raise the account's LAN privilege or choose another level with -L",
			d.opts.User,
			operation,
			d.opts.Privilege,
		)
	case types.CodeNodeBusy, types.CodeOutOfSpace, types.CodeProcessTimeout, types.CodeCannotProvideResponse,
		// the BMC may still have executed the command
		types.CodeCannotProvideResponseFirmwareUpdate, types.CodeCannotProvideResponseBMCInitialize:
		return d.errorf(call.FaultBusy, e, "is too busy for %s (completion code %#02x); check its load", operation, uint8(cc))
	case types.CodeNotSupported:
		return d.errorf(call.FaultState, e, "does not allow %s in the machine's current state (completion code %#02x)", operation, uint8(cc))
	case types.CodeOK:
		return d.errorf(call.FaultProtocol, e, "sent a truncated response to %s; check its firmware", operation)
	default:
		return d.errorf(
			call.FaultProtocol,
			e,
			"refused %s with completion code %#02x; check its settings and firmware",
			operation,
			uint8(cc),
		)
	}
}

func isNoRoute(err error) bool {
	return errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}
