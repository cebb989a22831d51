//go:build integration

package agent

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/bmcsim"
)

// requirePrograms skips the test unless all the programs are installed.
func requirePrograms(t *testing.T, programs ...string) {
	t.Helper()
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("%s is not installed; make test-all provides it", p)
		}
	}
}

// fakeChassis is a simulated machine that is either on or off.
type fakeChassis struct{ off atomic.Bool }

func (c *fakeChassis) IsOn() bool      { return !c.off.Load() }
func (c *fakeChassis) PowerOff() error { c.off.Store(true); return nil }
func (c *fakeChassis) PowerOn() error  { c.off.Store(false); return nil }

// TestIPMILan runs Debian's fence_ipmilan against a simulated BMC. The cluster configuration rejects this agent
// because it exposes the password, but here it represents all agents that are built on fencing.py.
func TestIPMILan(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "fence_ipmilan", "ipmitool")
	const password = "s3cret word"
	file := filepath.Join(t.TempDir(), "bmc")
	if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	machine := &fakeChassis{}
	bmc, err := bmcsim.New(bmcsim.Options{Addr: "127.0.0.1:0", User: "admin", Password: password, GUID: nodeUUID, Chassis: machine})
	if err != nil {
		t.Fatal(err)
	}
	defer bmc.Close()
	_, port, _ := net.SplitHostPort(bmc.Addr().String())
	o := Options{Agent: "fence_ipmilan", Node: "node2", Timeout: 2 * time.Minute, Params: []Param{
		{
			"cipher",
			"17",
		}, {"ip", "127.0.0.1"}, {"ipport", port}, {"lanplus", "true"}, {"password_file", file}, {"username", "admin"}}}
	d := New(o, true, failoverParams())
	if st, err := d.Verify(t.Context()); err != nil || !st.On {
		t.Fatalf("%+v, %v", st, err)
	}
	// Verify has cached the metadata. On its own, CheckPassword would give Python only three seconds to print
	// it.
	if err := d.CheckPassword(); err != nil {
		t.Fatal(err)
	}
	r := d.Power(t.Context(), fencing.OpOff, openGate)
	if r.Outcome != fencing.OutcomeOff || machine.IsOn() || r.AlreadyOff {
		t.Errorf("%+v", r)
	}
	t.Logf("the power-off was confirmed by two readings in %v: %s", r.Took.Round(time.Millisecond), r.Detail)
}

// TestVCenter runs Debian's fence_vmware_rest against a simulated vCenter with one machine. It checks that a
// suspended machine does not count as down, even if the suspend was still in progress when the command arrived.
func TestVCenter(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "fence_vmware_rest")
	var state, stops atomic.Value
	vc := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		want, now := r.URL.Query().Get("filter.power_states"), state.Load().(string)
		switch {
		case r.URL.Path == "/rest/com/vmware/cis/session":
			fmt.Fprint(w, `{"value":"s"}`)
		case r.URL.Path == "/rest/vcenter/vm" && want != "" && want != now:
			fmt.Fprint(w, `{"value":[]}`)
		case r.URL.Path == "/rest/vcenter/vm":
			fmt.Fprintf(w, `{"value":[{"vm":"vm-7","name":"vm 2, new","power_state":"%s"}]}`, now)
		case r.URL.Path == "/rest/vcenter/vm/vm-7/power/stop":
			state.Store(stops.Load())
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer vc.Close()
	dir := t.TempDir()
	writeFile(t, dir, "secret", testSecret+"\n", 0o600)
	at, _ := url.Parse(vc.URL)
	o := Options{Agent: "fence_vmware_rest", Node: "node2", Port: "vm 2, new", Timeout: time.Minute, Params: []Param{
		{"ip", at.Hostname()}, {"ipport", at.Port()}, {"password_file", dir + "/secret"}, {"ssl_insecure", "1"}, {"username", "u"}}}
	for _, c := range []struct {
		what, was, stops string
		proves           bool
	}{
		{"on", "POWERED_ON", "POWERED_OFF", true},
		{"being suspended", "POWERED_ON", "SUSPENDED", false},
		{"suspended", "SUSPENDED", "", false},
		{"off by somebody else", "POWERED_OFF", "", true},
	} {
		state.Store(c.was)
		stops.Store(c.stops)
		u := failoverParams()
		u.Boot = ids.Boot(c.what)
		if r := New(o, true, u).Power(t.Context(), fencing.OpOff, openGate); (r.Outcome == fencing.OutcomeOff) != c.proves {
			t.Errorf("%s: %+v", c.what, r)
		} else {
			t.Logf("%s: %v, %s", c.what, r.Took.Round(time.Millisecond), r.Detail)
		}
	}
}
