package heartbeat

import (
	"github.com/picket-ha/picket/cmd/picket/convert/converttest"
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
		"no-break blanks":    func(s string) string { return strings.ReplaceAll(s, " ", "\u00a0") },
		"an old Mac":         func(s string) string { return strings.ReplaceAll(s, "\n", "\r") },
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
		{Files{HACF: []byte("PK\x03\x04..."), Resources: []byte("a x\n")}, "ha.cf: the file is not plain text"},
		{Files{HACF: good, Resources: []byte("a x\x00\n")}, "haresources:1: the file contains a NUL byte"},
		{Files{HACF: []byte("\x01node a b"), Resources: []byte("a x\n")}, "ha.cf:1: the first word of the line"},
		{Files{HACF: good, Resources: []byte("\xff\xfea\x00 \x00x")}, "haresources: the file mixes UTF-16"},
	} {
		_, err := Import(x.f, Options{})
		if err == nil || !strings.Contains(err.Error(), x.want) || strings.Contains(err.Error(), "is not a node") {
			t.Errorf("%v, not %q alone", err, x.want)
		}
	}
}

// TestClassifyScript checks which scripts are considered safe for status checks, and that the others are
// omitted or reported.
func TestClassifyScript(t *testing.T) {
	const acts = "case \"$1\" in\nstart) a ;;\nstop) b ;;\n"
	for text, want := range map[string]scriptBehavior{
		"killall -9 nfsd ; exit 0":                                          scriptIgnoresAction,
		"#!/bin/sh\n# start: $1\nroute add default gw 10.1.0.1\n":           scriptIgnoresAction,
		"#!/bin/bash\n" + acts + "esac\nexit 0\n":                           scriptLacksStatus,
		acts + "status) exit 0 ;;\nesac\n":                                  scriptLacksStatus,
		acts + "status)\n  ;;\nesac\n":                                      scriptLacksStatus,
		acts + "status) pgrep x && echo running || echo stopped ;;\nesac\n": scriptUsable,
		acts + "*) /etc/init.d/x $1 ;;\nesac\n":                             scriptUsable,
		"#!/bin/sh\n/etc/init.d/x $1\n":                                     scriptUsable,
		"exec /etc/init.d/x \"$@\"\n":                                       scriptUsable,
		". /etc/ha.d/shellfuncs\nrun\n":                                     scriptUsable,
		"import sys\nif sys.argv[1] == 'status': print('running')\n":        scriptUsable,
		". /etc/ha.d/shellfuncs\n" + acts + "esac\n":                        scriptLacksStatus,
		"#!/bin/sh\n": scriptUsable,
		"\x7fELF\x00": scriptUsable,
		"":            scriptUsable,
	} {
		if got := classifyScript(text); got != want {
			t.Errorf("%d, not %d: %s", got, want, text)
		}
	}
	r, err := Import(Files{
		HACF: []byte("node a b\nbcast eth0\n"), Resources: []byte("a 10.1.0.1/24/eth0 killnfsd gateway db\n"),
		Scripts: map[string][]byte{
			"gateway": []byte("route add x\n"), "db": []byte(acts + "esac\n"), "killnfsd": []byte("x\n"),
		},
	}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(r.ClusterFile(), "resource.d/killnfsd") || strings.Contains(r.ClusterFile(), "resource.d/gateway") ||
		!strings.Contains(r.ClusterFile(), "script: /etc/ha.d/resource.d/db\n") {
		t.Error(r.ClusterFile())
	}
	findings := converttest.FormatFindings(r)
	for _, want := range []string{
		"killnfsd was not imported, because it ignores its action", "gateway was not imported, because it ignores its action",
		"db has no working 'status'",
	} {
		if !strings.Contains(findings, want) {
			t.Errorf("the findings do not say %q:\n%s", want, findings)
		}
	}
}

// TestMigrationSteps checks that the steps are in the order that minimizes downtime.
func TestMigrationSteps(t *testing.T) {
	r, err := Import(Files{
		HACF:      []byte("node ha1 ha2\nbcast eth1\nstonith_host * external/ipmi ha1 10.2.0.1 admin canary lan\n"),
		Resources: []byte("ha1 drbddisk::r0 LVM::vg 10.1.0.1/24/eth0\n"),
	}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(r.MigrationSteps(), "\n")
	for _, want := range []string{
		"picket init --shadow", "review the cluster configuration", "install picket",
		"on ha1: picket init --cluster picket --name ha1 --link eth1=ADDRESS --link eth0=", "on ha2: picket join",
		"--role witness", "password of each BMC", "picket apply --dry-run", "UpToDate", "disable --now heartbeat",
		"Keep the package installed", "picket drbd fence-peer", "fencing resource-and-stonith", "disable drbd' (without --now)",
		"picket apply FILE", "--to ha2",
	} {
		i := strings.Index(all, want)
		if i < 0 {
			t.Fatalf("%q is missing, or too early:\n%s", want, strings.Join(r.MigrationSteps(), "\n"))
		}
		all = all[i:]
	}
}
