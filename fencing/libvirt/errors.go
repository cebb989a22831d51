package libvirt

import (
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/internal/clusterfile"
)

var clip = clusterfile.Clip

// classifyError returns the fault and the message for a libvirt error code (see virterror.h). sasl indicates
// that the server requires SASL authentication.
func classifyError(code libvirt.ErrorNumber, message string, sasl bool) (call.Fault, string) {
	detail := clip(message)
	switch code {
	case libvirt.ErrOperationInvalid:
		return call.FaultState, "refuses the operation in the machine's current state: " + detail
	case libvirt.ErrAccessDenied, libvirt.ErrOperationDenied:
		return call.FaultPrivilege, "denies this login the operation; check the polkit rules on the host: " + detail
	case libvirt.ErrAuthFailed, libvirt.ErrAuthCancelled, libvirt.ErrAuthUnavailable:
		return call.FaultLogin, "refuses the login; check the polkit rules on the host: " + detail
	case libvirt.ErrRPC:
		if sasl || strings.Contains(message, "authentication required") {
			return call.FaultLogin,
				`requires a password (SASL), which is not supported: use ssh, or certificates with auth_tls = "none"`
		}
	case libvirt.ErrNoConnect, libvirt.ErrNoSupport:
		return call.FaultProtocol, "does not support the driver or the operation: " + detail
	}
	return call.FaultBusy, "could not perform the operation: " + detail
}
