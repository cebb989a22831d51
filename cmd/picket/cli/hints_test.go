package cli

import (
	"bytes"
	"io"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

func threeMemberStatus() control.Status {
	s := control.Status{Cluster: "demo", State: control.StateOK}
	for _, name := range []string{"node1", "node2", "node3"} {
		s.Nodes = append(s.Nodes, control.NodeStatus{Name: name, Role: "member"})
	}
	return s
}

// TestStarterConfig checks that the configuration generated for the machines in docs/tutorials/quick-start.md
// matches the example file, and that unusable arguments are refused with a reason.
func TestStarterConfig(t *testing.T) {
	example, err := os.ReadFile("../../../examples/load-balancer.yaml")
	if err != nil {
		t.Fatal(err)
	}
	s := threeMemberStatus()
	s.Nodes = append(s.Nodes, control.NodeStatus{Name: "far", Role: "witness"})
	nets := []subnet{{"eth1", netip.MustParsePrefix("10.10.10.11/24")}, {"eth0", netip.MustParsePrefix("192.168.60.11/24")}}
	for _, args := range [][2]string{{"192.168.60.200", "haproxy"}, {"192.168.60.200/24", "haproxy.service"}} {
		got, err := starterConfig(s, starterOptions{subnets: nets, address: args[0], service: args[1]})
		if err != nil || !strings.HasSuffix(string(example), "s.\n"+got) {
			t.Errorf("%q: %v:\n%s", args, err, got)
		}
	}
	if got, err := starterConfig(s, starterOptions{subnets: nets, address: "10.10.10.9"}); err != nil || !strings.HasSuffix(got, "ip: 10.10.10.9/24\n        interface: eth1\n") {
		t.Errorf("wrong starter configuration for a VIP without a service: error %v:\n%s", err, got)
	}
	for args, want := range map[[2]string]string{
		{"ADDRESS", ""}:               "not an IP address",
		{"192.168.61.200", ""}:        "10.10.10.0/24 (eth1) or 192.168.60.0/24 (eth0)",
		{"192.168.60.11", ""}:         "this machine's own",
		{"192.168.60.200", "mariadb"}: "stores data",
	} {
		if _, err := starterConfig(s, starterOptions{subnets: nets, address: args[0], service: args[1]}); control.ExitCode(err) != control.ExitUsage || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", args, err)
		}
	}
}

// TestHintsOnlyAtTerminal checks that output for scripts contains no hints, and that join creates a token for
// the next node only at a terminal.
func TestHintsOnlyAtTerminal(t *testing.T) {
	b, sock := serveFakeDaemon(t, "led")
	for _, screen := range []bool{false, true} {
		var out bytes.Buffer
		r := newRunner(strings.NewReader("cluster: prod\nnodes: {node1: {}}\n"), &out, io.Discard, testHooks())
		r.stdoutIsTerminal = func() bool { return screen }
		if code := r.run(t.Context(), strings.Fields("--socket "+sock+" apply --force -")); code != 0 || strings.Contains(out.String(), "picket status") != screen {
			t.Errorf("apply, at a terminal %t: exit %d:\n%s", screen, code, &out)
		}
		code := r.run(t.Context(), strings.Fields("--socket "+sock+" join 10.0.0.1 --name node2 --token t"))
		if made := b.lastOp.Load().Kind == "token-create"; code != 0 || made != screen || strings.HasSuffix(out.String(), "\n\ntok\n") != screen {
			t.Errorf("join, at a terminal %t: exit %d, a token was made: %t:\n%s", screen, code, made, &out)
		}
	}
}

// TestHintAfterStatus checks that a new cluster gets a hint about what it lacks, and that an established
// cluster gets none.
func TestHintAfterStatus(t *testing.T) {
	_, sock := serveFakeDaemon(t, control.StateOK) // The fake daemon has several revisions.
	r := newRunner(strings.NewReader(""), io.Discard, io.Discard, Hooks{})
	r.paths.Socket = sock
	s := threeMemberStatus()
	if got := r.hintAfterStatus(t.Context(), s); !strings.Contains(got, "picket config new") {
		t.Errorf("without a cluster configuration: got hint %q, want picket config new", got)
	}
	if got := r.hintAfterStatus(t.Context(), control.Status{Nodes: s.Nodes[:2]}); !strings.Contains(got, "picket token create") {
		t.Errorf("with two nodes: got hint %q, want picket token create", got)
	}
	s.Revision, s.Survives, s.Groups = 9, &control.Promise{AnyOne: true}, []control.GroupStatus{{Name: "web", State: "running"}}
	if got := r.hintAfterStatus(t.Context(), s); got != "" {
		t.Errorf("fully configured cluster: got hint %q, want none", got)
	}
}
