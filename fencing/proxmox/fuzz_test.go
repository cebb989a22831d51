package proxmox

import (
	"testing"

	"github.com/picket-ha/picket/fencing"
)

// FuzzAnswers checks that no response causes a panic, and that the values that are inserted into request paths
// are valid.
func FuzzAnswers(f *testing.F) {
	for _, s := range []string{
		`{"data":[{"vmid":101,"node":"pve1","type":"qemu","template":0},{"vmid":"102","node":"..","type":"qemu"}]}`,
		`{"data":{"smbios1":"uuid=8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6b,base64=1","vmstate":"local:x"}}`,
		`{"data":{"status":"stopped","lock":"suspended","ha":{"managed":1}}}`,
		`{"data":{"status":"stopped","exitstatus":"VM is locked (backup)"}}`, `{"data":null}`, `null`, ``,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		list, _ := parseVMList(body)
		for _, g := range list {
			if !vmidPattern.MatchString(string(g.ID)) || !nodeNamePattern.MatchString(g.Node) {
				t.Errorf("%+v", g)
			}
		}
		conf, _ := decodeData[vmConfig](body)
		if id := conf.uuid(); id != "" {
			if c, err := fencing.CanonicalUUID(id); err != nil || c != id {
				t.Errorf("UUID %q", id)
			}
		}
		status, err := decodeData[vmStatus](body)
		if on, bad := status.isOn(false); err == nil && bad == nil && !on && status.Status != "stopped" {
			t.Errorf("the status %+v was treated as off, but is not stopped", status)
		}
		if o := parseTaskResult(body); !o.succeeded() {
			_, _ = o.failureReason()
		}
	})
}
