package config

import (
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const minimalBootstrap = `cluster: prod
seeds: [192.168.60.13, 192.168.60.11, 192.168.60.12]
secret_file: /etc/picket/bootstrap.secret
`

const fullBootstrap = minimalBootstrap + `configuration: /etc/picket/cluster.yaml
name: node1
role: witness
links:
  - {interface: eth0, address: 192.168.60.11}
port: 7000
watchdog: /dev/watchdog1
witness: bmc
health: 0.0.0.0
`

func acceptOnlyBMC(address string) error {
	if address != "bmc" {
		return errors.New("unknown witness")
	}
	return nil
}

func TestParseBootstrap(t *testing.T) {
	addr := netip.MustParseAddr
	want := Bootstrap{
		Cluster:    "prod",
		Seeds:      []netip.Addr{addr("192.168.60.11"), addr("192.168.60.12"), addr("192.168.60.13")},
		SecretFile: "/etc/picket/bootstrap.secret",
		Role:       RoleMember,
		Port:       DefaultPort,
		Watchdog:   WatchdogAuto,
		Omitted:    []string{"name", "role", "port", "watchdog"},
	}
	if got, err := ParseBootstrap("b.yaml", []byte(minimalBootstrap), nil); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	want.Configuration, want.Name, want.Role, want.Port = "/etc/picket/cluster.yaml", "node1", RoleWitness, 7000
	want.Links, want.Watchdog, want.Witness = []Link{{"eth0", addr("192.168.60.11")}}, "/dev/watchdog1", "bmc"
	want.Health = netip.MustParseAddrPort("0.0.0.0:6943")
	want.Omitted = []string{}
	for _, text := range []string{fullBootstrap, "\ufeff" + strings.ReplaceAll(fullBootstrap, "\n", "\r\n")} {
		if got, err := ParseBootstrap("b.yaml", []byte(text), acceptOnlyBMC); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}

// TestBootstrapMistakes checks that each mistake gets one message with its line and a fix, and that no message
// repeats a secret.
func TestBootstrapMistakes(t *testing.T) {
	for _, c := range []struct{ old, new, place, says string }{
		{"cluster: prod\n", "", "b.yaml:1:", "'cluster'"},
		{"seeds:", "seed:", "b.yaml:2:", "'seeds'"},
		{"192.168.60.13,", "node3,", "b.yaml:2:", "host names"},
		{"192.168.60.13,", "192.168.60.12,", "b.yaml:2:", "twice"},
		{"192.168.60.13,", "'192.168.60.13:7000',", "b.yaml:2:", "port: 7000"},
		{"192.168.60.13,", "192.168.60.13", "b.yaml:2:", "not one IP address"},
		{"192.168.60.13,", "0.0.0.0,", "b.yaml:2:", "unicast"},
		{"[192.168.60.13, 192.168.60.11, 192.168.60.12]", "[]", "b.yaml:2:", "empty"},
		{"secret_file: /etc/picket/bootstrap.secret", "secret: canary", "b.yaml:3:", "'secret_file'"},
		{"/etc/picket/bootstrap.secret", "canary", "b.yaml:3:", "absolute"},
		{"/etc/picket/cluster.yaml", "cluster.yaml", "b.yaml:4:", "absolute"},
		{"name: node1", "log_level: info", "b.yaml:5:", DefaultConfigPath},
		{"name: node1", "groups: {}", "b.yaml:5:", "cluster configuration"},
		{"role: witness", "role: arbiter", "b.yaml:6:", "member, witness or replica"},
		{"witness: bmc", "witness: picket:canary", "b.yaml:11:", "unknown witness"},
	} {
		_, err := ParseBootstrap("b.yaml", []byte(strings.Replace(fullBootstrap, c.old, c.new, 1)), acceptOnlyBMC)
		if err == nil {
			t.Errorf("%q was accepted", c.new)
			continue
		}
		if text := err.Error(); strings.Count(text, "b.yaml:") != 1 || !strings.Contains(text, c.place) || !strings.Contains(text, c.says) ||
			strings.Contains(text, "canary") {
			t.Errorf("%q: want one message at %s with %q, got:\n%s", c.new, c.place, c.says, text)
		}
	}
}

func FuzzParseBootstrap(f *testing.F) {
	f.Add([]byte(minimalBootstrap))
	f.Add([]byte(fullBootstrap))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := ParseBootstrap("fuzz.yaml", data, acceptOnlyBMC)
		if err != nil {
			return
		}
		if b.Cluster == "" || b.SecretFile == "" || len(b.Seeds) == 0 || len(b.Seeds) > MaxSeeds || CheckPort(b.Port) != nil ||
			!slices.IsSortedFunc(b.Seeds, netip.Addr.Compare) || len(slices.Compact(slices.Clone(b.Seeds))) != len(b.Seeds) {
			t.Errorf("accepted %+v", b)
		}
	})
}
