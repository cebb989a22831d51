package plaintext

import (
	"encoding/binary"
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
		"as it is":         text,
		"mark":             "\ufeff" + text,
		"Windows":          dos,
		"mark and Windows": "\ufeff" + dos,
		"UTF-16LE":         string(encodeUTF16("\ufeff"+dos, binary.LittleEndian)),
		"UTF-16BE":         string(encodeUTF16("\ufeff"+text, binary.BigEndian)),
	} {
		if got := Decode([]byte(b)); got != text {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func findUnreadable(b []byte) *Error {
	return FindUnreadable(strings.Split(Decode(b), "\n"), func(l string) string { code, _, _ := strings.Cut(l, "#"); return code })
}

func TestFindUnreadable(t *testing.T) {
	for b, want := range map[string]string{
		"PK\x03\x04\x14\x00":    "line 1: the line contains a NUL byte",
		"\xff\xfe\x00\x00n\x00": "line 1: the line contains a NUL byte",
		"\xff\xfen\x00\n":       "line 1: the line contains bytes that are not valid",
		"a\n# b\rc":             "line 2: the line contains a carriage return",
		"a\n\x1b[32mnode":       "line 2: the line contains the control character U+001B",
		"node a\nStra\xdfe\n":   "line 2: the line contains bytes that are not valid UTF-8",
	} {
		if e := findUnreadable([]byte(b)); e == nil || !strings.HasPrefix(e.Error(), want) {
			t.Errorf("%q: %v", b, e)
		}
	}
	if e := findUnreadable([]byte("\tnode a # Stra\xdfe\n")); e != nil {
		t.Error(e)
	}
}

// FuzzDecode checks that decoded text is valid UTF-8, and that an error is a single line.
func FuzzDecode(f *testing.F) {
	for _, s := range []string{"node a\r\n", "\ufeffnode a\n", "\xff\xfen\x00\n\x00", "\x00n\x00\n", "Stra\xdfe", "\r\r\n\r", "PK\x03\x04"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if text := Decode(b); !utf8.ValidString(text) {
			t.Fatalf("%q is not valid UTF-8", text)
		}
		if e := findUnreadable(b); e != nil && strings.ContainsAny(e.Error(), "\n\r\x00") {
			t.Fatalf("%q", e)
		}
	})
}
