package redfish

import (
	"testing"

	"github.com/picket-ha/picket/fencing"
)

// FuzzAnswers checks that no response causes a panic, and that the parsed UUID is either canonical or empty.
func FuzzAnswers(f *testing.F) {
	for _, s := range []string{
		`{"UUID":"8F3A5C1E-0D2B-4E6F-9A7C-1B2D3E4F5A6B","PowerState":"Off","Actions":` +
			`{"#ComputerSystem.Reset":{"target":"/x","ResetType@Redfish.AllowableValues":["On"]}}}`,
		`{"Members":[{"@odata.id":"/redfish/v1/Systems/1"}]}`,
		`{"Parameters":[{"Name":"ResetType","AllowableValues":["ForceOff"]}]}`,
		`{"error":{"@Message.ExtendedInfo":[{"MessageId":"IDRAC.2.8.PSU501","Message":"already powered OFF",` +
			`"MessageArgs":[]}]}}`,
		`{"UUID":5,"PowerState":[],"Actions":null}`, `null`, ``,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		s, err := parseSystem(body)
		if id, bad := fencing.CanonicalUUID(s.UUID); s.UUID != "" && (bad != nil || id != s.UUID) {
			t.Errorf("UUID %q", s.UUID)
		}
		if on, bad := s.isOn(); err == nil && bad == nil && !on && s.State != "Off" {
			t.Errorf("the power state %q was treated as off", s.State)
		}
		for op, want := range resetTypes {
			if how, err := s.chooseResetType(op); err == nil && how != want[0] && how != want[len(want)-1] {
				t.Errorf("%s is %q", op, how)
			}
		}
		_, _ = parseMembers(body)
		_, _ = parseResetActionInfo(body), isAlreadyInState(fencing.OpOff, body)
	})
}
