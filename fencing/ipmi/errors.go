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

func (d *Device) fail(k call.Fault, cause error, format string, args ...any) *call.Error {
	return d.server.Errorf(k, cause, format, args...)
}

// explain turns an error of the library into one of ours. ctx is the call's: its state counts for
// more than the error, which is not reliably context.DeadlineExceeded.
func (d *Device) explain(ctx context.Context, w *wire, what string, err error) error {
	var own *call.Error
	if errors.As(err, &own) {
		return err
	}
	f := w.facts()
	var resp *types.ResponseError
	switch {
	case names.ExplainLookupError(err) != "":
		return d.fail(call.FaultUnreachable, err, "cannot be resolved: %s", names.ExplainLookupError(err))
	case errors.Is(f.err, syscall.ECONNREFUSED):
		return d.fail(
			call.FaultRefused,
			err,
			"refuses connections: nothing is listening on that UDP port; check -H and -p, and that IPMI over LAN is enabled",
		)
	case unreachable(err), unreachable(f.err):
		return d.fail(call.FaultUnreachable, err, "cannot be reached: no route; check -H and this node's network path to the BMC")
	case f.status != types.RmcpStatusCodeNoErrors:
		return d.explainStatus(f.status, err)
	case strings.Contains(err.Error(), client.ErrRAKPAuthentication.Error()):
		return d.fail(
			call.FaultLogin,
			err,
			"does not accept user %s with this password; check -U and the password file",
			d.opts.User,
		)
	case errors.As(err, &resp):
		return d.explainCode(what, resp)
	case f.weaker:
		return d.fail(
			call.FaultSuite,
			err,
			"offers weaker algorithms than cipher suite %d; enable the suite in the BMC or choose -C 3 or 17",
			d.opts.Suite,
		)
	case !f.heard:
		return d.fail(
			call.FaultUnreachable,
			err,
			"does not answer; check -H and -p, the cable, and that IPMI over LAN is enabled",
		)
	case call.IsExpired(ctx) || f.late:
		return d.fail(call.FaultTimeout, err, "stopped answering during %s; check its load and the network path to it", what)
	}
	return d.fail(call.FaultProtocol, err, "sent a response to %s that is not valid IPMI 2.0; check -H, -p and its firmware", what)
}

// explainStatus explains a refusal of the handshake (IPMI 2.0 table 13-15).
func (d *Device) explainStatus(code types.RmcpStatusCode, e error) error {
	switch code {
	case types.RmcpStatusCodeUnauthorizedName,
		types.RmcpStatusCodeInvalidNameLength,
		types.RmcpStatusCodeInvalidIntegrityCheckValue:
		return d.fail(
			call.FaultLogin,
			e,
			"does not accept user %s with this password; check -U and the password file",
			d.opts.User,
		)
	case types.RmcpStatusCodeInvalidRole, types.RmcpStatusCodeUnauthorizedRoleOfPriLevel:
		return d.fail(
			call.FaultPrivilege,
			e,
			"does not allow user %s to log in as %s; raise the account's LAN privilege or choose another -L",
			d.opts.User,
			d.opts.Privilege,
		)
	case types.RmcpStatusCodeInvalidAuthAlg,
		types.RmcpStatusCodeInvalidIntegrityAlg,
		types.RmcpStatusCodeNoMatchingAuthPayload,
		types.RmcpStatusCodeNoMatchingIntegrityPayload,
		types.RmcpStatusCodeInvalidConfidentAlg,
		types.RmcpStatusCodeNoCipherSuiteMatch:
		return d.fail(
			call.FaultSuite,
			e,
			"does not offer cipher suite %d; choose -C 3 or 17, or enable the suite in the BMC",
			d.opts.Suite,
		)
	case types.RmcpStatusCodeNoResToCreateSess, types.RmcpStatusCodeNoResToCreateSessAtRole,
		types.RmcpStatusCodeInvalidSessionID, types.RmcpStatusCodeInactiveSessionID:
		return d.fail(call.FaultBusy, e, "has no free session; check which other clients are logged in to it")
	}
	return d.fail(call.FaultProtocol, e, "refused the login with RMCP+ status %#02x; check its IPMI settings", uint8(code))
}

// explainCode explains a completion code (IPMI 2.0 table 5-2).
func (d *Device) explainCode(what string, e *types.ResponseError) error {
	switch cc := e.CompletionCode(); cc {
	case types.CodeInsufficientPrivilege,
		types.CodeSetSessionPrivilegeLevelLevelNotAvailable,
		types.CodeSetSessionPrivilegeLevelExceedsLimit:
		return d.fail(
			call.FaultPrivilege,
			e,
			"denied user %s permission for %s as %s; raise the account's LAN privilege or choose another -L",
			d.opts.User,
			what,
			d.opts.Privilege,
		)
	case types.CodeNodeBusy, types.CodeOutOfSpace, types.CodeProcessTimeout, types.CodeCannotProvideResponse,
		types.CodeCannotProvideResponseFirmwareUpdate, types.CodeCannotProvideResponseBMCInitialize: // it may have acted
		return d.fail(call.FaultBusy, e, "is too busy for %s (completion code %#02x); check its load", what, uint8(cc))
	case types.CodeNotSupported:
		return d.fail(call.FaultState, e, "does not allow %s in the machine's current state (completion code %#02x)", what, uint8(cc))
	case types.CodeOK:
		return d.fail(call.FaultProtocol, e, "sent a truncated response to %s; check its firmware", what)
	default:
		return d.fail(
			call.FaultProtocol,
			e,
			"refused %s with completion code %#02x; check its settings and firmware",
			what,
			uint8(cc),
		)
	}
}

func unreachable(err error) bool {
	return errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}
