package stores

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		" 'BMC'\r\n":                   "bmc",
		"ipmi":                         "bmc",
		"nfs:filer:/export/picket":     "nfs:filer:/export/picket",
		"smb://filer/share":            "smb://filer/share",
		"s3:https://store/bucket":      "s3:https://store/bucket",
		"disk:/dev/disk/by-id/wwn-0x5": "disk:/dev/disk/by-id/wwn-0x5",
	} {
		got, err := CanonicalAddress(text)
		if again, _ := CanonicalAddress(got); err != nil || got != want || again != got {
			t.Errorf("%q: %q, then %q, %v", text, got, again, err)
		}
	}
	for text, wantErr := range map[string]string{
		"":              "is not a witness address",
		"filer:/export": "nfs:FILER:/DIR",
		"smb:/mnt/a":    "smb://filer/share/dir",
		"bmc:node1":     "write only bmc",
		"picket:host":   "witness",
	} {
		if _, err := CanonicalAddress(text); err == nil || !strings.Contains(err.Error(), wantErr) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestNodeWithoutBMC(t *testing.T) {
	_, err := New(vote.PlaceInBMC("node1"), Options{Pair: []ids.Node{"node1", "node2"}})
	if err == nil || !strings.Contains(err.Error(), "ipmitool:") {
		t.Error(err)
	}
}
