package storage

import (
	"reflect"
	"testing"
)

const sampleReport = `  data|owi---s---|striped|/dev/sda(0),/dev/sdb(0)|wz-pn-|node1|1
  copy|swi---s---|linear|/dev/sda(9)|wz-pn-|node1|1
  safe|rwi---r---|raid1|safe_rimage_0(0),safe_rimage_1(0)|wz-pn-|node1|1
`

func TestParseMetadata(t *testing.T) {
	want := metadata{
		segments: []segment{{"data", "striped"}, {"copy", "linear"}, {"copy", "snapshot"}, {"safe", "raid1"}},
		devices:  []string{"/dev/sda", "/dev/sdb"}, partial: true, systemID: "node1", autoactivation: autoactivationOn,
	}
	if got, err := parseMetadata(sampleReport); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	if got, err := parseMetadata("a|-wi-------|linear|/dev/sda(0)|wz--ns|\n"); err != nil || !got.shared || got.autoactivation != autoactivationUnsupported {
		t.Errorf("the report of an older LVM gives %+v, %v", got, err)
	}
}

func FuzzMetadata(f *testing.F) {
	f.Add(sampleReport)
	f.Add("||||||")
	f.Fuzz(func(t *testing.T, text string) {
		meta, err := parseMetadata(text)
		if err == nil && (len(meta.segments) == 0 || meta.systemID != "" && !namePattern.MatchString(meta.systemID)) {
			t.Errorf("accepted %+v", meta)
		}
	})
}

func TestMayAutoactivate(t *testing.T) {
	for list, want := range map[string]bool{
		``:                               true,
		`auto_activation_volume_list=[]`: false,
		`auto_activation_volume_list=["root","shared2"]`:     false,
		`auto_activation_volume_list=["root","shared"]`:      true,
		`auto_activation_volume_list=["root","shared/data"]`: true,
	} {
		if got := mayAutoactivate(list, "shared"); got != want {
			t.Errorf("%s: got %t, want %t", list, got, want)
		}
	}
}
