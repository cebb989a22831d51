package pacemaker

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestDangersAreRemovedOrLost checks that an import either removes a danger from the configuration, or reports a loss.
func TestDangersAreRemovedOrLost(t *testing.T) {
	const (
		bmc  = "primitive f stonith:fence_ipmilan params ip=192.0.2.1 username=u password=canary pcmk_host_list=a "
		pdu  = "primitive p stonith:fence_apc params ip=192.0.2.2 username=apc plug=1 pcmk_host_list=a "
		vip  = "\nprimitive vip IPaddr2 params ip=192.0.2.50 cidr_netmask=32 "
		disk = "\nprimitive fs Filesystem params device=/dev/disk/by-id/wwn-0x1 directory=/srv/a fstype=ext4"
		off  = "kept a fenced node off, but picket powers it on again"
	)
	for _, c := range []struct{ input, has, lacks, loss string }{
		{input: vip + "nic=lo", has: "announce: none"},
		{input: vip + "nic=lo:0", has: "announce: none"},
		{input: vip + "nic=eth0", lacks: "announce"},
		{input: bmc + "pcmk_reboot_action=off" + vip, loss: off},
		{input: bmc + "action=off" + vip, loss: off},
		{input: pdu + "action=off" + vip, loss: off},
		{input: bmc + vip + "\nproperty stonith-action=poweroff", loss: off},
		{input: bmc + "pcmk_reboot_action=reboot" + vip + "\nproperty stonith-action=reboot"},
		{input: "primitive s stonith:fence_sbd params devices=/dev/sdx" + disk, has: "disk: /dev/disk/by-id/wwn-0x1", lacks: "proof:"},
		{input: "primitive s stonith:fence_scsi\nproperty stonith-watchdog-timeout=10s" + disk, has: "disk: /dev", lacks: "proof:"},
		{input: "primitive s stonith:fence_scsi" + disk, has: "proof: expiry"},
		{input: pdu + vip + "\nfencing_topology a: p,missing", loss: "uses missing, which is not in that level"},
		{input: "primitive r heartbeat:app params 1=--password 2=canary 3=x", has: `["--password", {file: /etc/picket/app.secret}, x]`},
		{input: `primitive r Dummy params state="redis-cli -a canary ping"`, has: "{file: /etc/picket/r.state}"},
		{input: vip + "\nalert tell /bin/tell to https://hooks.slack.com/services/canary", has: "to: [{file: /etc/picket/tell.secret}]"},
	} {
		r, err := Import([]byte("node a\nnode b\n"+c.input+"\n"), Options{Interface: "eth0"})
		if err != nil {
			t.Fatalf("%s: %v", c.input, err)
		}
		file, report := r.ClusterFile(), converttest.FormatFindings(r)
		if !strings.Contains(file, c.has) || c.lacks != "" && strings.Contains(file, c.lacks) || strings.Contains(file+report, "canary") ||
			r.HasLosses() != (c.loss != "") || !strings.Contains(report, c.loss) {
			t.Errorf("%+v:\n%s%s", c, file, report)
		}
		if _, err := config.ParseCluster("cluster.yaml", []byte(file)); err != nil {
			t.Errorf("%s: %v", c.input, err)
		}
	}
}
