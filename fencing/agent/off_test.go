package agent

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/device"
)

// alwaysSucceedsAgent is the script body of an agent that reports success for every command, as fence_virt
// does.
var alwaysSucceedsAgent = strings.Replace(workingAgent, `echo "Success: Already $action"`, ":", 1)

// TestOffWithoutCommand checks in which cases an "off" status confirms fencing although picket did not power
// the machine off.
func TestOffWithoutCommand(t *testing.T) {
	lived := func(context.Context) bool { return true }
	for _, c := range []struct {
		what, agent string
		seen        bool // this process has seen the machine on
		use         device.Params
		proves      bool
	}{
		{"an outlet, a moment ago", "fence_apc", true, device.Params{SeenOn: true}, true},
		{"an outlet, of a device that may have been restarted", "fence_apc", true, device.Params{}, false},
		{"an outlet, longer ago", "fence_apc", true, device.Params{Awake: true}, true},
		{"an outlet, since before the start", "fence_apc", false, device.Params{Awake: true}, true},
		{"the same, and the machine was heard", "fence_apc", false, device.Params{Awake: true, Lived: lived}, false},
		{"an outlet that there may not be", "fence_apc_snmp", false, device.Params{Awake: true}, false},
		{"an outlet that there is", "fence_apc_snmp", true, device.Params{Awake: true}, true},
		{"an instance of a cloud", "fence_aws", true, device.Params{}, true},
		{"an instance that nobody saw on", "fence_aws", false, device.Params{}, true},
		{"an instance that nobody saw on, of a node that lived", "fence_aws", false, device.Params{Lived: lived}, false},
		{"suspended", "fence_vmware_soap", true, device.Params{SeenOn: true, Awake: true}, false},
		{"suspended, after a restart of the daemon", "fence_vmware_soap", false, device.Params{Awake: true, Lived: lived}, false},
		{"off after a power failure", "fence_vmware_soap", false, device.Params{Awake: true}, true},
		{"the same, at once", "fence_vmware_soap", false, device.Params{}, false},
		{"migrated", "fence_virsh", true, device.Params{SeenOn: true, Awake: true}, false},
		{"migrated, after a restart of all daemons", "fence_virsh", false, device.Params{Awake: true}, false},
		{"migrated, by an agent that says yes to everything", "fence_xvm", true, device.Params{SeenOn: true, Awake: true}, false},
		{"an agent that nobody has read", "fence_else", true, device.Params{SeenOn: true, Awake: true}, false},
	} {
		t.Run(c.what, func(t *testing.T) {
			body := workingAgent
			if known.OffSemanticsOf(c.agent).SkipsStatus {
				body = alwaysSucceedsAgent
			}
			dir := installAgent(t, c.agent, body)
			o := testOptions(c.agent, dir, "vm2")
			c.use.Node, c.use.UUID, c.use.Takeover = "node2", func() string { return nodeUUID }, true
			if c.seen {
				if _, err := New(o, true, c.use).Verify(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			writeFile(t, dir, "vm2", "off", 0o644)
			r := withShortPauses(New(o, true, c.use)).Power(t.Context(), fencing.OpOff, openGate)
			if r.Check() != nil || (r.Outcome == fencing.OutcomeOff) != c.proves {
				t.Errorf("%+v, %v", r, r.Check())
			}
			if asked := readFile(t, dir, "asked"); strings.HasSuffix(asked, "on") {
				t.Errorf("the last action was on; actions: %s", asked)
			}
		})
	}
}

// TestOffBetweenStatusAndCommand checks that fencing is not confirmed if a virtual machine goes off between the
// reading and the command, because something else, such as a migration, stopped it.
func TestOffBetweenStatusAndCommand(t *testing.T) {
	for _, agent := range []string{"fence_virsh", "fence_xvm"} {
		body := workingAgent
		if agent == "fence_xvm" {
			body = alwaysSucceedsAgent
		}
		dir := installAgent(t, agent, body)
		writeFile(t, dir, nodeUUID, "on", 0o644)
		writeFile(t, dir, "list", "vm2 "+nodeUUID+" on\n", 0o644)
		r := New(testOptions(agent, dir, ""), false, failoverParams()).Power(t.Context(), fencing.OpOff, func(context.Context) error {
			writeFile(t, dir, nodeUUID, "off", 0o644)
			writeFile(t, dir, "vm2", "off", 0o644)
			return nil
		})
		if r.Outcome != fencing.OutcomeFailed || r.Check() != nil {
			t.Errorf("%s: %+v", agent, r)
		}
	}
}

// TestOffAfterEarlierCommand checks that an "off" status after a failed command proves nothing, because the
// machine may have been suspending. It also checks that a successful command confirms fencing in later attempts
// too, but only for the same boot.
func TestOffAfterEarlierCommand(t *testing.T) {
	dir := installAgent(t, "fence_vmware_soap", strings.Replace(workingAgent, "on | off)",
		`off) echo off >"$dir/$plug"; echo "ERROR: Failed: Timed out waiting to power OFF" >&2; exit 1 ;;`+"\non)", 1))
	o := testOptions("fence_vmware_soap", dir, "")
	if r := New(o, false, failoverParams()).Power(t.Context(), fencing.OpOff, openGate); r.Outcome != fencing.OutcomeFailed || r.Sent != 1 {
		t.Errorf("%+v", r)
	}
	dir = installAgent(t, "fence_vmware_soap", workingAgent)
	o = testOptions("fence_vmware_soap", dir, "")
	for _, c := range []struct {
		boot ids.Boot
		want fencing.Outcome
	}{{"a", fencing.OutcomeOff}, {"a", fencing.OutcomeOff}, {"b", fencing.OutcomeFailed}} {
		u := failoverParams()
		u.Boot = c.boot
		if r := New(o, false, u).Power(t.Context(), fencing.OpOff, openGate); r.Outcome != c.want {
			t.Errorf("boot %s: %+v", c.boot, r)
		}
	}
}

// TestSuspendedVMwareMachine checks that a suspended machine, which fence_vmware_soap reports as off, is
// detected by running fence_vmware_rest against the same vCenter.
func TestSuspendedVMwareMachine(t *testing.T) {
	for _, c := range []struct {
		was, list, mode string
		want            fencing.Outcome
	}{
		{"off", "vm3,\n", "", fencing.OutcomeOff},
		{"off", "vm3,\nvm2,\n", "", fencing.OutcomeFailed},
		{"off", "", "exit 1", fencing.OutcomeFailed}, // an ESXi host without vCenter
		{"on", "vm3,\n", "", fencing.OutcomeOff},
		{"on", "vm2,\n", "", fencing.OutcomeFailed}, // a suspend was already in progress
		{"on", "", "exit 1", fencing.OutcomeOff},
	} {
		dir := installAgent(t, "fence_vmware_soap", workingAgent)
		writeFile(t, dir, "fence_vmware_rest", agentScript(dir, c.mode+"\n[ $action != list ] || cat $dir/asleep"), 0o755)
		writeFile(t, dir, "asleep", c.list, 0o644)
		o := testOptions("fence_vmware_soap", dir, "")
		if _, err := New(o, false, failoverParams()).Verify(t.Context()); err != nil {
			t.Fatal(err)
		}
		writeFile(t, dir, "vm2", c.was, 0o644)
		r := New(o, false, failoverParams()).Power(t.Context(), fencing.OpOff, openGate)
		if r.Outcome != c.want || r.Check() != nil {
			t.Errorf("%+v: %+v", c, r)
		}
		if !strings.Contains(readFile(t, dir, "input"), "filter=filter.power_states=SUSPENDED\n") {
			t.Errorf("%+v: the agent was not queried for suspended machines", c)
		}
	}
}

// TestFormerlyAcceptedOptionsAreRefused checks that agents and parameters that cannot confirm fencing are not
// used, even though an older version accepted them.
func TestFormerlyAcceptedOptionsAreRefused(t *testing.T) {
	dir := installAgent(t, "fence_azure_arm", workingAgent)
	o := testOptions("fence_azure_arm", dir, "vm2")
	o.set("network_fencing", "1")
	d := New(o, true, failoverParams())
	if err := d.CheckPassword(); err == nil || !strings.Contains(err.Error(), "network_fencing") {
		t.Error(err)
	}
	if r := d.Power(t.Context(), fencing.OpOff, openGate); r.Outcome != fencing.OutcomeFailed || r.Sent != 0 {
		t.Errorf("%+v", r)
	}
	dir = installAgent(t, "fence_aws_vpc_net", workingAgent)
	d = New(testOptions("fence_aws_vpc_net", dir, "vm2"), true, failoverParams())
	if r := d.Power(t.Context(), fencing.OpOff, openGate); r.Outcome != fencing.OutcomeFailed || r.Sent != 0 {
		t.Errorf("Power = %+v, want a failure with no command sent: cutting a machine's network does not confirm that it is down", r)
	}
}

// TestAgentVersions checks that an unknown version confirms only its own command, and that one which reports "off" early confirms nothing.
func TestAgentVersions(t *testing.T) {
	for _, c := range []struct {
		version, parameter    string
		isKnown, canBeTrusted bool
	}{
		{"4.17.0.93-35f4", "", true, true},
		{"4.18.0", "", false, true},
		{"5.0", "", false, true},
		{"usage: fence_aws", "", false, true},
		{"4.10.0", `<parameter name="identity_method"/>`, true, false},
	} {
		for _, was := range []string{"off", "on"} {
			dir := installAgent(t, "fence_aws", workingAgent)
			writeFile(t, dir, "version", c.version, 0o644)
			writeFile(t, dir, "metadata", strings.Replace(testMetadata, "</parameters>", c.parameter+"</parameters>", 1), 0o644)
			writeFile(t, dir, "vm2", was, 0o644)
			d := withShortPauses(New(testOptions("fence_aws", dir, "vm2"), true, failoverParams()))
			r := d.Power(t.Context(), fencing.OpOff, openGate)
			if want := c.canBeTrusted && (c.isKnown || was == "on"); (r.Outcome == fencing.OutcomeOff) != want {
				t.Errorf("%+v, machine %s: %+v", c, was, r)
			}
			if err := d.CheckPassword(); (d.Caution() == "") != c.isKnown || (err == nil) != c.canBeTrusted {
				t.Errorf("%+v: the check gives %v and %q", c, err, d.Caution())
			}
		}
	}
}

// TestPowerTimeouts checks that the timeout of an attempt follows from the agent's own timeouts.
func TestPowerTimeouts(t *testing.T) {
	for _, c := range []struct {
		agent        string
		params       []Param
		least, usual time.Duration
	}{
		{"fence_apc", nil, 28 * time.Second, 40 * time.Second},
		{"fence_aws", nil, 68 * time.Second, 93 * time.Second},
		{"fence_apc", []Param{{"power_timeout", "60"}, {"power_wait", "10"}}, 78 * time.Second, 103 * time.Second},
		{"fence_apc", []Param{{"power_timeout", "0"}}, 28 * time.Second, 40 * time.Second},
		{"fence_apc", []Param{{"power_timeout", "99999999"}}, 86408 * time.Second, maxTimeout},
		{"fence_ibm_powervs", nil, 566 * time.Second, maxTimeout},
		{"fence_virt", []Param{{"timeout", "60"}}, time.Minute, 72 * time.Second},
	} {
		o := Options{Agent: c.agent, Params: c.params}
		if minimum, byDefault := o.powerTimeouts(); minimum != c.least || byDefault != c.usual {
			t.Errorf("%s %v: %v, %v", c.agent, c.params, minimum, byDefault)
		}
	}
}

// TestKnownAgentTables checks that package known covers every installed agent, and that the table in
// docs/reference/fence-devices.md matches known.Offs.
func TestKnownAgentTables(t *testing.T) {
	files, _ := filepath.Glob("/usr/sbin/fence_*")
	for _, f := range files {
		name := filepath.Base(f)
		_, off := known.Offs[name]
		if _, never := known.Never[name]; !off && !never && !known.ByIPMI[name] && name != "fence_virtd" {
			t.Errorf("no table describes the off action of %s", name)
		}
	}
	doc, err := os.ReadFile("../../docs/reference/fence-devices.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(doc), "### Machines that are already off")
	table, _, _ = strings.Cut(table, "\n**")
	row := map[string]known.OffSemantics{}
	seen := map[string]bool{}
	for l := range strings.Lines(table) {
		if !strings.HasPrefix(l, "| `fence_") {
			continue
		}
		for _, name := range regexp.MustCompile("`fence_[a-z0-9_]+`").FindAllString(l, -1) {
			name = strings.Trim(name, "`")
			semantics, ok := known.Offs[name]
			semantics.SkipsStatus = false
			if previous, hasPrevious := row[l]; !ok || seen[name] || hasPrevious && previous != semantics {
				t.Errorf("%s is unknown, listed twice, or differs from the other agents in this documentation row: %s", name, l)
			}
			row[l], seen[name] = semantics, true
		}
	}
	for name := range known.Offs {
		if !seen[name] {
			t.Errorf("%s is missing from the table in the documentation", name)
		}
	}
}

// TestPrematureOff checks the delay for OpenBMC, which reports off while the machine is still running. An "off"
// status confirms fencing only after the delay, whatever the agent saw, and a later attempt does not wait
// again. Readings for an earlier boot do not count.
func TestPrematureOff(t *testing.T) {
	dir := installAgent(t, "fence_redfish", workingAgent)
	o := testOptions("fence_redfish", dir, "vm2")
	for _, c := range []struct {
		what string
		boot ids.Boot
		age  time.Duration // time since the agent first reported off
		want fencing.Outcome
	}{
		{"switched off a moment ago", "a", 0, fencing.OutcomeExpired},
		{"the same, later", "a", 30 * time.Second, fencing.OutcomeOff},
		{"another boot", "b", 30 * time.Second, fencing.OutcomeExpired},
	} {
		u := failoverParams()
		u.Boot = c.boot
		d := New(o, true, u)
		key := (&session{d: d, port: "vm2"}).historyKey()
		updateHistory(key, func(p *history) { p.offSince = p.offSince.Add(-c.age) })
		ctx := t.Context()
		if c.want != fencing.OutcomeOff {
			// Cancel the context shortly after the machine is first reported as off.
			var reportedAt time.Time
			ctx = contextUntil(t, func() bool {
				if reportedAt.IsZero() && historyOf(key).offBoot == c.boot {
					reportedAt = time.Now()
				}
				return !reportedAt.IsZero() && time.Since(reportedAt) > 300*time.Millisecond
			})
		}
		if r := d.Power(ctx, fencing.OpOff, openGate); r.Outcome != c.want || r.Check() != nil {
			t.Errorf("%s: %+v", c.what, r)
		}
	}
}
