package libvirt_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/internal/config"
)

func clusterFile(node1, node2 string) string {
	return "cluster: c\nnodes:\n  node1:\n    fence:\n      - " + node1 + "\n  node2:\n    fence:\n      - " + node2 +
		"\n"
}

const otherEntry = "libvirt: qemu+tls://hv2.example.com/system"

// TestClusterFile checks the device information and the warnings that result from valid entries.
func TestClusterFile(t *testing.T) {
	for _, c := range []struct {
		entry, warning string
		about          device.Info
	}{
		{"libvirt: qemu+tls://hv1.example.com/system", "", device.Info{
			Host:      "hv1.example.com",
			Port:      16514,
			Outlet:    "the machine of node1",
			Secrets:   []string{"/etc/pki/libvirt/private/clientkey.pem"},
			Certified: true,
		}},
		{"libvirt: qemu://hv1:99/system?pkipath=/p\n        port: vm1", "", device.Info{
			Host:      "hv1",
			Port:      99,
			Outlet:    "vm1",
			Secrets:   []string{"/p/clientkey.pem"},
			Certified: true,
		}},
		{"libvirt: qemu+ssh://ha@hv1/system?keyfile=/k&no_tty=1", "no_tty has no effect", device.Info{
			Host:      "hv1",
			Port:      22,
			Outlet:    "the machine of node1",
			Secrets:   []string{"/k"},
			Certified: true,
		}},
		{"libvirt: qemu+tcp://[2001:db8::1]/system", "no encryption", device.Info{
			Host:   "2001:db8::1",
			Port:   16509,
			Outlet: "the machine of node1",
		}},
		{"libvirt: qemu:///system", "on the node that performs the fencing", device.Info{
			Host:   "/var/run/libvirt/libvirt-sock",
			Outlet: "the machine of node1",
		}},
		{"libvirt: qemu:///system?mode=direct\n        identity: trusted", "trusted, not verified",
			device.Info{Host: "/var/run/libvirt/virtqemud-sock", Outlet: "the machine of node1"}},
	} {
		got, err := config.ParseCluster("c.yaml", []byte(clusterFile(c.entry, otherEntry)))
		if err != nil {
			t.Errorf("%s: %v", c.entry, err)
			continue
		}
		d := got.Config.Node("node1").Fence[0]
		if is := devices.InfoOf(d); !reflect.DeepEqual(is, c.about) || d.Kind() != "libvirt" || d.ID != "libvirt-1" {
			t.Errorf("%s: %+v", c.entry, is)
		}
		if d.Trusted() != strings.Contains(c.entry, "trusted") {
			t.Errorf("%s: Trusted() = %v, want the opposite", c.entry, d.Trusted())
		}
		w := fmt.Sprint(got.Warnings)
		if (c.warning == "") != (len(got.Warnings) == 0) || !strings.Contains(w, c.warning) {
			t.Errorf("%s: %s", c.entry, w)
		}
		if name := devices.New(d, device.Params{Node: "node1"}).Describe(); !strings.HasPrefix(name, "libvirt at ") {
			t.Error(name)
		}
	}
}

// TestMachinesOnOneHost checks that two nodes may use different machines on the same host, but not the same
// machine.
func TestMachinesOnOneHost(t *testing.T) {
	if _, err := config.ParseCluster("c.yaml", []byte(clusterFile(otherEntry, otherEntry))); err != nil {
		t.Error(err)
	}
	same := otherEntry + "\n        port: vm"
	if _, err := config.ParseCluster("c.yaml", []byte(clusterFile(same, same))); err == nil {
		t.Error("a configuration in which two nodes use the same virtual machine was accepted")
	}
}

// TestInvalidEntries checks that an invalid entry is rejected with its location and a suggested fix.
func TestInvalidEntries(t *testing.T) {
	for entry, want := range map[string][]string{
		"libvirt: hv1.example.com":                                 {"not a URI", "qemu+tls://hv1.example.com/system"},
		"libvirt: [a, b]":                                          {"", "qemu+tls://"},
		"libvirt: xen+tls://hv1/system":                            {"driver xen", "fence agent"},
		"libvirt: qemu+ext://hv1/system":                           {"transport ext", "use tls, ssh, tcp or unix"},
		"libvirt: qemu+ssh://a:b@hv1/system":                       {"URI contains a password", "keyfile="},
		"libvirt: qemu+tls://hv1/session":                          {"only /system", "?socket="},
		"libvirt: qemu+tls://hv1":                                  {"no path after the host", "write"},
		"libvirt: qemu+tls://hv1:99999/system":                     {"port 99999", "1 to 65535"},
		"libvirt: xen+tls://a:b@hv1/system":                        {"driver xen", "fence agent"},
		"libvirt: qemu+tls:///system":                              {"no host", "write"},
		"libvirt: qemu+unix://hv1/system":                          {"a unix socket is local", "qemu+ssh://hv1"},
		"libvirt: qemu+tls://root@hv1/system":                      {"only ssh", "remove root@"},
		"libvirt: qemu+tls://hv1/system?no_verify=1":               {"no_verify", "impersonates the hypervisor"},
		"libvirt: qemu+ssh://hv1/system?known_hosts_verify=ignore": {"known_hosts_verify", "impersonates the hypervisor"},
		"libvirt: qemu+ssh://hv1/system?sshauth=password":          {"sshauth", "only private key"},
		"libvirt: qemu+ssh://hv1/system?keyfile=id":                {"keyfile", "an absolute path"},
		"libvirt: qemu+tls://hv1/system?colour=red":                {"colour", "remove it"},
		"libvirt: qemu+tls://hv1/system\n        identity: yes":    {"identity", "trusted"},
		"libvirt: qemu+tls://hv1/system\n        port: ''":         {"port", "name or UUID"},
		"libvirt: qemu+tls://hv1/system\n        ipmitool: -I":     {"", ""},
	} {
		_, err := config.ParseCluster("c.yaml", []byte(clusterFile(entry, otherEntry)))
		if err == nil {
			t.Errorf("the invalid entry %s was accepted", entry)
			continue
		}
		text := err.Error()
		for _, w := range append(want, "c.yaml") {
			if !strings.Contains(text, w) {
				t.Errorf("%s: %s", entry, text)
			}
		}
		if strings.Contains(text, "a:b@") {
			t.Errorf("the password is in the message: %s", text)
		}
	}
}
