package heartbeat

import (
	"strings"
	"testing"
	"unicode/utf16"
)

// encodeUTF16 encodes s as Notepad does when it saves a file as "Unicode".
func encodeUTF16(s string) string {
	var b strings.Builder
	for _, u := range utf16.Encode([]rune("\ufeff" + s)) {
		b.WriteByte(byte(u))
		b.WriteByte(byte(u >> 8))
	}
	return b.String()
}

// TestFileEncodings checks that the encoding and the line endings of the files do not affect the generated
// configuration.
func TestFileEncodings(t *testing.T) {
	const cf, res = "auto_failback off\nnode ha1 ha2 # Zürich\nbcast eth0 eth1\n", "ha1 10.1.0.1/24/eth0 \\\n  httpd\n"
	const keys = "auth 1\n1 sha1 0123456789abcdef0123\n"
	plain, err := Import(Files{HACF: []byte(cf), Resources: []byte(res), Authkeys: []byte(keys)}, Options{})
	if err != nil || strings.Contains(plain.ClusterFile(), "failback: true") {
		t.Fatalf("%v\n%s", err, plain.ClusterFile())
	}
	for name, as := range map[string]func(string) string{
		"a byte-order mark":  func(s string) string { return "\ufeff" + s },
		"Windows":            func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"UTF-16":             encodeUTF16,
		"UTF-16 and Windows": func(s string) string { return encodeUTF16(strings.ReplaceAll(s, "\n", "\r\n")) },
		"a code page":        func(s string) string { return strings.ReplaceAll(s, "ü", "\xfc") },
	} {
		f := Files{HACF: []byte(as(cf)), Resources: []byte(as(res)), Authkeys: []byte(as(keys))}
		r, err := Import(f, Options{})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if r.ClusterFile() != plain.ClusterFile() || len(r.Findings) != len(plain.Findings) {
			t.Errorf("%s gives\n%s%v", name, r.ClusterFile(), r.Findings)
		}
	}
}

// TestRejectsBinaryFiles checks that a file that is not plain text causes an error that names the file.
func TestRejectsBinaryFiles(t *testing.T) {
	good := []byte("node a b\nbcast eth0\n")
	for _, x := range []struct {
		f    Files
		want string
	}{
		{Files{HACF: []byte("PK\x03\x04..."), Resources: []byte("a x\n")}, "ha.cf:1: the line contains the control"},
		{Files{HACF: good, Resources: []byte("a x\x00\n")}, "haresources:1: the line contains a NUL byte"},
		{Files{HACF: []byte("\x01node a b"), Resources: []byte("a x\n")}, "ha.cf:1: the line contains the control"},
		{Files{HACF: good, Resources: []byte("\xff\xfea\x00 \x00x")}, "haresources:1: the line contains bytes"},
		{Files{HACF: []byte("node a b\nauto_failback \u201coff\u201d\n"), Resources: []byte("a x\n")}, "ha.cf:2: the line contains the typographic"},
		{Files{HACF: []byte("node a\u00a0b\n"), Resources: []byte("a x\n")}, "ha.cf:1: the line contains the invisible"},
	} {
		_, err := Import(x.f, Options{})
		if err == nil || !strings.Contains(err.Error(), x.want) || strings.Contains(err.Error(), "is not a node") {
			t.Errorf("got error %v, want only %q", err, x.want)
		}
	}
}
