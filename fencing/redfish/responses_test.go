package redfish

import (
	"testing"

	"github.com/picket-ha/picket/fencing"
)

// TestIsAlreadyInState checks isAlreadyInState with error responses that real BMCs have sent.
func TestIsAlreadyInState(t *testing.T) {
	info := func(s string) string { return `{"error":{"@Message.ExtendedInfo":[` + s + `]}}` }
	for body, want := range map[string]string{
		info(`{"MessageId":"IDRAC.2.8.PSU501","Message":"Server is already powered OFF."}`):                "off",
		info(`{"MessageId":"IDRAC.2.8.PSU501","Message":"Server is already powered ON."}`):                 "on",
		info(`{"MessageId":"iLO.2.16.InvalidOperationForSystemState","MessageArgs":["Power is off"]}`):     "off",
		info(`{"MessageId":"iLO.2.16.InvalidOperationForSystemState","MessageArgs":["Power is on"]}`):      "on",
		info(`{"MessageId":"iLO.2.16.InvalidOperationForSystemState"}`):                                    "",
		info(`{"MessageId":"Base.1.8.ResourceInUse","Message":"already powered off","MessageArgs":null}`):  "",
		info(`{"MessageId":"Base.1.8.Success"},{"MessageId":"PSU501","Message":"x already powered OFF."}`): "off",
		`{"error":"off"}`: "",
		`already off`:     "",
	} {
		for _, op := range []fencing.Op{fencing.OpOff, fencing.OpOn} {
			if got := isAlreadyInState(op, []byte(body)); got != (want == string(op)) {
				t.Errorf("%s %s: %v", op, body, got)
			}
		}
	}
}

// TestOnlyOffIsOff checks isOn for every power state in the schema and for several invalid values.
func TestOnlyOffIsOff(t *testing.T) {
	for state, want := range map[string]string{`"Off"`: "off", `"On"`: "on", `"PoweringOn"`: "on",
		`"PoweringOff"`: "on", `"Paused"`: "on", `"off"`: "error",
		`""`: "error", `null`: "error", `false`: "error", `["Off"]`: "error"} {
		s, err := parseSystem([]byte(`{"PowerState":` + state + `}`))
		got := "error"
		if on, bad := s.isOn(); err == nil && bad == nil {
			got = map[bool]string{true: "on", false: "off"}[on]
		}
		if got != want {
			t.Errorf("%s is %s, want %s", state, got, want)
		}
	}
}
