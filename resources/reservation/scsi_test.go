package reservation

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
	"unsafe"
)

func decodeHex(t testing.TB, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestParseResponses checks the parsers against responses in the formats of SPC-4 and the NVMe specification.
func TestParseResponses(t *testing.T) {
	a, b := KeyOf(0x2a), KeyOf(0x2b)
	keys := func(b []byte) (any, error) { return parseKeys(b) }
	holder := func(b []byte) (any, error) { var status Status; err := parseHolder(b, &status); return status, err }
	abilities := func(b []byte) (any, error) { return parseCapabilities(b) }
	report := func(b []byte) (any, error) { return parseNVMeReport(b, false) }
	wide := func(b []byte) (any, error) { return parseNVMeReport(b, true) }
	for _, c := range []struct {
		name string
		read func([]byte) (any, error)
		text string
		want any // nil if an error is expected
	}{
		{"no keys", keys, "00000001 00000000", []Key{}},
		{"one key on two paths", keys, "00000004 00000010 706b00000000002a 706b00000000002a 0000", []Key{a, a}},
		{"more keys than there was room for", keys, "00000004 00000018 706b00000000002a", nil},
		{"half a key", keys, "00000004 00000004 706b0000", nil},
		{"no reservation", holder, "00000004 00000000", Status{}},
		{"ours", holder, "00000004 00000010 706b00000000002a 00000000 00 05 0000", Status{Holder: a}},
		{"of another type", holder, "00000004 00000010 706b00000000002a 00000000 00 01 0000", Status{Holder: a, Other: true}},
		{"a reservation that ends early", holder, "00000004 00000008 706b00000000002a", nil},
		{"abilities of LIO", abilities, "0008 11 81 ea01 0000", Capabilities{Offers: true, Lasts: true}},
		{"neither our type nor memory", abilities, "0008 10 80 0200 0000", Capabilities{}},
		{"a disk that lists no types", abilities, "0008 01 00 0000 0000", Capabilities{Offers: true, Lasts: true}},
		{"abilities cut short", abilities, "0008 01", nil},
		{"a namespace of two hosts", report, "07000000 03 0200 0000 00" + strings.Repeat("00", 14) +
			"0100 01 0000000000 1111111111111111 2a00000000006b700200 00 0000000000 2222222222222222 2b00000000006b70",
			Status{Keys: []Key{a, b}, Holder: a}},
		{"the same with long identifiers", wide, "07000000 01 0100" + strings.Repeat("00", 57) +
			"0100 01 0000000000 2b00000000006b70" + strings.Repeat("11", 16) + strings.Repeat("00", 32),
			Status{Keys: []Key{b}, Holder: b, Other: true}},
		{"a namespace that counts more than it lists", report, "07000000 00 0900" + strings.Repeat("00", 17), nil},
		{"reserved by nobody", report, "07000000 03 0000" + strings.Repeat("00", 17), nil},
	} {
		got, err := c.read(decodeHex(t, c.text))
		if c.want == nil && err == nil || c.want != nil && (err != nil || !reflect.DeepEqual(got, c.want)) {
			t.Errorf("%s: got %+v, %v; want %+v", c.name, got, err, c.want)
		}
	}
	if unsafe.Sizeof(sgIO{}) != 88 || unsafe.Sizeof(nvmeCommand{}) != 72 {
		t.Errorf(
			"sgIO and nvmeCommand are %d and %d bytes, want 88 and 72 as in the kernel",
			unsafe.Sizeof(sgIO{}),
			unsafe.Sizeof(nvmeCommand{}),
		)
	}
	if senseKey(decodeHex(t, "70 00 06")) != senseUnitAttention || senseKey(decodeHex(t, "72 05")) != senseIllegalRequest || senseKey(nil) != 0 {
		t.Error("senseKey returned a wrong sense key")
	}
}

// FuzzAnswers checks that the parsers handle any response without panicking and never return more keys than it
// can hold.
func FuzzAnswers(f *testing.F) {
	f.Add(decodeHex(f, "00000004 00000010 706b00000000002a 706b00000000002a"))
	f.Add(decodeHex(f, "00000004 00000010 706b00000000002a 00000000 00 05 0000"))
	f.Fuzz(func(t *testing.T, b []byte) {
		keys, _ := parseKeys(b)
		if len(keys)*8 > len(b) {
			t.Errorf("parseKeys returned %d keys, more than fit in %d bytes", len(keys), len(b))
		}
		_ = parseHolder(b, &Status{})
		_, _ = parseCapabilities(b)
		_ = senseKey(b)
		_, _ = additionalSense(b)
		for _, extended := range []bool{false, true} {
			if status, _ := parseNVMeReport(b, extended); len(status.Keys)*24 > len(b) {
				t.Errorf("parseNVMeReport returned %d keys, more than fit in %d bytes", len(status.Keys), len(b))
			}
		}
	})
}

// TestAdditionalSense checks that the additional sense code is read from both formats of sense data.
func TestAdditionalSense(t *testing.T) {
	for _, sense := range []string{"70 00 05 00 00 00 00 0a 00 00 00 00 94 01", "72 05 94 01"} {
		if asc, ascq := additionalSense(decodeHex(t, sense)); asc != 0x94 || ascq != 0x01 {
			t.Errorf("%s: got %#x/%#x, want 0x94/0x1", sense, asc, ascq)
		}
	}
}
