package state

import "testing"

// TestFormatsOfCommands checks that every command unknown to the latest release belongs to a later format.
// Otherwise that release would exit on it.
func TestFormatsOfCommands(t *testing.T) {
	if Format < ReleasedFormat {
		t.Errorf("format %d is older than that of the newest release", Format)
	}
	for format, want := range map[int]int{8: 49, 9: 61, 10: 65} {
		if got := RequiredLogKinds(format); got != want {
			t.Errorf("RequiredLogKinds(%d) = %d, but it was released as %d; raise Format for a new command", format, got, want)
		}
	}
	for i, k := range commands {
		switch {
		case i == 0 || i < 35 && k.format == 1:
		case k.format > Format:
			t.Errorf("%v has format %d, but the newest format is %d", k.typ, k.format, Format)
		case i > ReleasedKind && k.format <= ReleasedFormat:
			t.Errorf("%v is a new command, but has format %d, which is already released; raise Format", k.typ, k.format)
		case i <= ReleasedKind && k.format > ReleasedFormat:
			t.Errorf("%v has format %d, but the newest release, of format %d, already knows it", k.typ, k.format, ReleasedFormat)
		case i >= 35 && k.format < commands[i-1].format && commands[i-1].format != 1:
			t.Errorf("%v has format %d, but follows a command of format %d", k.typ, k.format, commands[i-1].format)
		}
	}
}

// TestLogKinds checks that the values of RequiredLogKinds let release 0.1.0 read its own logs, but not those of a later
// format.
func TestLogKinds(t *testing.T) {
	for format, reads := range map[int]bool{1: true, 7: true, 8: false} {
		if got := RequiredLogKinds(format); got <= 40 != reads {
			t.Errorf("RequiredLogKinds(%d) = %d, want at most 40 (the limit of release 0.1.0) up to format 7 and more afterward", format, got)
		}
	}
	if RequiredLogKinds(0) != 33 || RequiredLogKinds(1) != 33 || RequiredLogKinds(7) != 40 {
		t.Error("RequiredLogKinds changed for a released format: want 33 for formats 0 and 1, and 40 for format 7")
	}
	if firstVersionByFormat[Format] == "" {
		t.Errorf("firstVersionByFormat has no version for format %d", Format)
	}
	if RequiredLogKinds(Format) < RequiredLogKinds(Format-1) {
		t.Error("RequiredLogKinds is smaller for the newest format than for the previous one")
	}
}
