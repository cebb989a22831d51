package plaintext

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

// encodeUTF16 encodes s as Notepad does when it saves a file as "Unicode".
func encodeUTF16(s string, order binary.AppendByteOrder) []byte {
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, u)
	}
	return b
}

func TestDecode(t *testing.T) {
	const text = "node a\n# \u00e9t\u00e9\nnode b\n"
	dos := strings.ReplaceAll(text, "\n", "\r\n")
	for name, b := range map[string]string{
		"as it is":                text,
		"mark":                    "\ufeff" + text,
		"two marks":               "\ufeff\ufeff" + text,
		"Windows":                 dos,
		"mark and Windows":        "\ufeff" + dos,
		"converted twice":         strings.ReplaceAll(text, "\n", "\r\r\n"),
		"old Mac":                 strings.ReplaceAll(text, "\n", "\r"),
		"DOS":                     dos + "\x1a",
		"UTF-16LE":                string(encodeUTF16("\ufeff"+dos, binary.LittleEndian)),
		"UTF-16BE":                string(encodeUTF16("\ufeff"+text, binary.BigEndian)),
		"UTF-16LE without a mark": string(encodeUTF16(text, binary.LittleEndian)),
		"UTF-16BE without a mark": string(encodeUTF16(text, binary.BigEndian)),
	} {
		if got, err := Decode([]byte(b)); got != text || err != nil {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	if got, err := Decode(nil); got != "" || err != nil {
		t.Errorf("Decode(nil) = %q, %v; want an empty string and no error", got, err)
	}
}

// TestDecodeErrors checks that the error identifies each kind of invalid input, and gives its position if it
// has one.
func TestDecodeErrors(t *testing.T) {
	const usePlainText, mixed = "; use a plain text file encoded as UTF-8", "the file mixes UTF-16 with another encoding; recreate it and save it as UTF-8"
	for b, want := range map[string]string{
		"PK\x03\x04\x14\x00":     "the file is not plain text: it is a word processor document or a ZIP archive" + usePlainText,
		"\x1f\x8b\x08\x00":       "the file is not plain text: it is compressed with gzip" + usePlainText,
		"\xff\xfe\x00\x00n\x00":  "the file is encoded as UTF-32; save it as UTF-8",
		"\xff\xfen\x00\n":        mixed,
		"\xff\xfe\x00\xd8n\x00":  mixed,
		"node a\nno\x00de b\n":   "line 2: the file contains a NUL byte, so it is damaged or is not a text file; restore or recreate it",
		"node a\n# Stra\xdfe\n#": "line 2: the byte 0xDF is not valid UTF-8: the file was saved in a legacy encoding; save it as UTF-8 (iconv -f WINDOWS-1252 -t UTF-8)",
	} {
		text, err := Decode([]byte(b))
		if err == nil || err.Error() != want {
			t.Errorf("%q: %v", b, err)
		}
		if legacy := strings.Contains(want, "legacy encoding"); legacy != (text != "") {
			t.Errorf("Decode(%q) returned text %q, want text only with a legacy encoding error", b, text)
		}
	}
	var e *Error
	text, err := Decode([]byte("a\n# \u00fc Stra\xdfe\xdf"))
	if !errors.As(err, &e) || e.Line != 2 || e.Col != 9 || text != "a\n# \u00fc Stra\ufffde\ufffd" {
		t.Errorf("%q, %+v", text, err)
	}
}

func TestReplaceTypography(t *testing.T) {
	for s, want := range map[string]string{
		"deadtime\u00a030": "deadtime 30", "\u201ceth0\u201d": `"eth0"`, "\u2019x\u2018": "'x'",
		"\u2013H": "-H", "\u2014name": "--name", "a\u200bb\ufeff": "ab", "\uff4e\uff4f\uff44\uff45\uff1a": "node:",
		"a\u3000b\u2003c": "a b c", "\u00e9t\u00e9": "\u00e9t\u00e9", "plain": "plain",
	} {
		if got := ReplaceTypography(s); got != want {
			t.Errorf("%q: %q, not %q", s, got, want)
		}
	}
	if a, name, ok := ASCIIEquivalent('\u00a0'); a != " " || name != "a no-break space (U+00A0)" || !ok {
		t.Errorf("%q %q %v", a, name, ok)
	}
	if _, _, ok := ASCIIEquivalent('\u00e9'); ok {
		t.Error("ASCIIEquivalent replaces an accented letter, want no replacement")
	}
}

// FuzzDecode checks that decoded text is valid UTF-8 without NUL bytes, that decoding it again changes nothing,
// and that an error is a single line.
func FuzzDecode(f *testing.F) {
	for _, s := range []string{"node a\r\n", "\ufeffnode a\n", "\xff\xfen\x00\n\x00", "\x00n\x00\n", "Stra\xdfe",
		"a\x00", "\r\r\n\r", "PK\x03\x04", "\u201ca\u00a0b\u201d"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		text, err := Decode(b)
		if err != nil && strings.ContainsAny(err.Error(), "\n\r\x00") {
			t.Fatalf("%q", err)
		}
		if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			t.Fatalf("decoded text %q contains invalid UTF-8 or a NUL byte", text)
		}
		if p := ReplaceTypography(text); ReplaceTypography(p) != p {
			t.Fatalf("ReplaceTypography is not idempotent: a second call changes %q", p)
		}
		if err == nil && !strings.HasPrefix(text, "\ufeff") && !strings.HasSuffix(text, "\x1a") {
			if again, err := Decode([]byte(text)); err == nil && again != text {
				t.Fatalf("decoding %q again returned %q, want it unchanged", text, again)
			}
		}
	})
}
