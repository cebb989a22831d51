package captured

import (
	"fmt"
	"mime/quotedprintable"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func readTestFile(t testing.TB, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(b), "\r\n", "\n")
}

// normalizedLines returns the text of the non-blank lines with their white space collapsed.
func normalizedLines(lines []Line) []string {
	var out []string
	for _, l := range lines {
		if !l.isBlank() {
			out = append(out, strings.Join(strings.Fields(l.Text), " "))
		}
	}
	return out
}

// formatEachLine returns a function that rewrites every line with format, whose arguments are the line number
// and the text.
func formatEachLine(format string) func(string) string {
	return func(s string) string {
		var b strings.Builder
		for i, l := range strings.Split(strings.TrimSuffix(s, "\n"), "\n") {
			fmt.Fprintf(&b, format+"\n", i+1, l)
		}
		return b.String()
	}
}

func surroundWith(before, after string) func(string) string {
	return func(s string) string { return before + s + after }
}

func encodeQuotedPrintable(s string) string {
	var b strings.Builder
	for l := range strings.Lines(s) {
		w := quotedprintable.NewWriter(&b)
		w.Binary = true // a lone carriage return must not end a line
		w.Write([]byte(strings.TrimSuffix(l, "\n")))
		w.Close()
		b.WriteByte('\n')
	}
	return strings.ReplaceAll(b.String(), "\r\n", "\n")
}

// terminalCaptures are ways to capture a text at a terminal, and transports are ways to pass it on afterward.
var (
	terminalCaptures = map[string]func(string) string{
		"as it is":        surroundWith("", ""),
		"colours":         formatEachLine("\x1b[36m%[2]s\x1b[0m\x1b[K"),
		"cat -v":          formatEachLine("^[[1;36m%[2]s^[[0m^M"),
		"lost escapes":    formatEachLine("[36m%[2]s[0m"),
		"more":            strings.NewReplacer("group", "\x1b[7m--More--\x1b[27m\r\x1b[Kgroup").Replace,
		"cat -n":          formatEachLine("%6d\t%s"),
		"vi":              func(s string) string { return formatEachLine("%3d %s")(s) + "~   \n~\n" },
		"grep -n":         formatEachLine("%d:%s"),
		"grep -Hn":        formatEachLine("/root/cib.txt:%d:%s"),
		"pdsh":            func(s string) string { return formatEachLine("n1: %[2]s")(s) + formatEachLine("n2: %[2]s")(s) },
		"tail":            surroundWith("==> cib.txt <==\n", ""),
		"Red Hat":         surroundWith("[root@n1 ~]# crm configure show\n", "[root@n1 ~]# "),
		"SUSE":            surroundWith("n1:~ # crm status\nOnline: [ n1 n2 ]\nn1:~ # crm configure show\n", ""),
		"ssh":             surroundWith("$ ssh -t n1 sudo crm configure show\n[sudo] password for me: \n", "Connection to n1 closed.\n"),
		"a here-document": surroundWith("root@n1:/etc# cat > x <<'END'\n", "END\nroot@n1:/etc# exit\n"),
		"no last line feed": func(s string) string {
			return "root@n1:~# cat x\n" + strings.TrimSuffix(s, "\n") + "root@n1:~# \n"
		},
	}
	transports = map[string]func(string) string{
		"as it is":         surroundWith("", ""),
		"Markdown":         surroundWith("# Ours\n\nIt has:\n\n```text\n", "```\n\nand says\n\n~~~\nno route\n~~~\n"),
		"glued fences":     func(s string) string { return "```" + strings.TrimSuffix(s, "\n") + "```\n" },
		"a forum":          surroundWith("[code]\n", "[/code]\n"),
		"a forum's styles": formatEachLine("[COLOR=#333333][FONT=Courier New]%[2]s[/FONT][/COLOR]"),
		"a quote":          formatEachLine("> %[2]s"),
		"no-break spaces":  func(s string) string { return strings.ReplaceAll(formatEachLine("> %[2]s")(s), " ", "\u00a0") },
		"quoted-printable": encodeQuotedPrintable,
		"a mail": func(s string) string {
			return "From: a@example.org\nSubject: a\n long one\nContent-Transfer-Encoding: quoted-printable\n\n" +
				encodeQuotedPrintable(s) + "-- \nA.\n"
		},
		"an answer to an answer": func(s string) string {
			return "B wrote:\n> A wrote:\n" + formatEachLine("> > %[2]s")(s) + ">\n> The order is wrong.\n\nNo, the node is.\n"
		},
		"a quote, encoded": func(s string) string { return encodeQuotedPrintable(formatEachLine(">> %[2]s")(s)) },
		"encoded, quoted":  func(s string) string { return formatEachLine("> %[2]s")(encodeQuotedPrintable(s)) },
	}
)

// TestReadStripsLayers checks that Read recovers the same configuration from every combination of a terminal
// capture and a transport.
func TestReadStripsLayers(t *testing.T) {
	plain := readTestFile(t, "testdata/plain.txt")
	for a, show := range terminalCaptures {
		for b, send := range transports {
			text := show(plain)
			got, err := ExtractConfig(send(strings.TrimSuffix(text, "\n")+"\n"), "")
			if d := cmp.Diff(normalizedLines(splitLines(1, plain)), normalizedLines(got.Lines)); err != nil || d != "" || got.Gap != 0 {
				t.Errorf("%s, %s: %v, gap at %d (-want +got):\n%s", a, b, err, got.Gap, d)
			}
		}
	}
}

// TestReadRecordings checks Read against recordings of plain.txt made with script(1) and ansible-core 2.14, and
// checks that line numbers refer to the right line of the recording.
func TestReadRecordings(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	if len(files) < 10 {
		t.Fatalf("only %q", files)
	}
	want := normalizedLines(splitLines(1, readTestFile(t, "testdata/plain.txt")))
	for _, f := range files {
		text := readTestFile(t, f)
		got, err := ExtractConfig(text, "")
		if d := cmp.Diff(want, normalizedLines(got.Lines)); err != nil || d != "" {
			t.Errorf("%s: %v (-want +got):\n%s", f, err, d)
			continue
		}
		l := got.Lines[slices.IndexFunc(got.Lines, func(l Line) bool { return strings.Contains(l.Text, "nginx") })]
		if there := strings.Split(text, "\n")[l.Number-1]; !strings.Contains(there, "nginx") && !strings.Contains(there, `"content"`) {
			t.Errorf("%s: the nginx line maps to input line %d, which is %q", f, l.Number, there)
		}
	}
}

// TestReadKeepsPlainConfig checks that ordinary configuration text is not mistaken for a layer.
func TestReadKeepsPlainConfig(t *testing.T) {
	for _, text := range []string{
		"# cat /etc/ha.d/ha.cf\n# ls\nnode a b\n",
		"notification_email {\nroot@example.org # who is told\n}\n$A=1\n$A\n",
		`notify_master "echo \033[31mup\033[0m"`,
		"op monitor interval=10 timeout=20\n",
		"<cib>\n<node id=\"1\"\n>\n<node id=\"2\"\n  ></node></node></cib>",
		"Resource: a (class=ocf)\nAttributes: a=1\nAttributes: b=2\nAttributes: c=3\n",
		"auth 1\n1 sha1 key\n",
		"stonith_host * external/ipmi node1 192.168.60.101 administrator the-long-secret lanplus\nauto_failback=off\n",
		"",
	} {
		got, err := ExtractConfig(text, "ha.cf")
		var want Text
		for i, s := range strings.Split(text, "\n") {
			want.Lines = append(want.Lines, Line{i + 1, s})
		}
		if d := cmp.Diff(want, got); err != nil || d != "" {
			t.Errorf("%q: %v (-want +got):\n%s", text, err, d)
		}
	}
}

// TestReadLineNumbers checks the line numbers, ignored lines and gaps that Read reports.
func TestReadLineNumbers(t *testing.T) {
	const long = "primitive fs Filesystem params device=/dev/disk/by-id/wwn-0x5000"
	for text, want := range map[string]Text{
		long + "\nfstype=xfs\nnode a":                   {Lines: []Line{{1, long + " fstype=xfs"}, {3, "node a"}}},
		"> " + long + "\nop monitor\n> node a":          {Lines: []Line{{1, long + " op monitor"}, {3, "node a"}}},
		"> " + long + "\n\nWhy this one?\n\n> node a":   {Lines: []Line{{1, long}, {5, "node a"}}, Around: []int{3}},
		"Content-Type: a; format=flowed\n\nnode \na\nb": {Lines: []Line{{2, ""}, {3, "node a"}, {5, "b"}}},
		"```node a\ndeadtime 5\n```Why?":                {Lines: []Line{{1, "node a"}, {2, "deadtime 5"}}, Around: []int{3}},
		"$ one\ndeadtime 5\n```\nand\n```\n$ two\nkeepalive 1": {
			Lines: []Line{{2, "deadtime 5"}, {7, "keepalive 1"}}, Around: []int{4},
		},
		"1:node a\n4:node b":                {Lines: []Line{{1, "node a"}, {2, "node b"}}, Gap: 2},
		"ha.cf:node a\nharesources:a httpd": {Lines: []Line{{1, "node a"}}, Around: []int{2}},
		"$ cat haresources\na httpd\n$ cat /etc/ha.d/ha.cf\nnode a": {
			Lines: []Line{{4, "node a"}}, Around: []int{2},
		},
		"$ crm configure group g \\\n> a":                 {Lines: []Line{{1, `crm configure group g \`}, {2, "a"}}},
		"$ crm configure group g a\n$ crm status\nOnline": {Lines: []Line{{1, "crm configure group g a"}}},
	} {
		got, err := ExtractConfig(text, "ha.cf")
		if d := cmp.Diff(want, got); err != nil || d != "" {
			t.Errorf("%q: %v (-want +got):\n%s", text, err, d)
		}
	}
}

// TestReadRejectsAmbiguousInput checks that ambiguous or possibly incomplete input is rejected with the right
// line number and a remedy.
func TestReadRejectsAmbiguousInput(t *testing.T) {
	for text, want := range map[string]string{
		"node a\n\x1b[?1049h\x1b[5;1Hnode b":                                   "line 2: this line contains screen output",
		"```\ndeadtime 10\n```\nor\n```\ndeadtime 20\n```":                     "line 6: this code block differs from the one on line 2",
		"```\ndeadtime 10\n```\nauto_failback on":                              "line 4: this line looks like configuration",
		"> deadtime 10\n> keepalive 1\n\ndeadtime 20":                          "line 4: this line has a different quoting level",
		"$ cat a/ha.cf\nnode a\n$ cat b/ha.cf\nnode b":                         "line 4: this ha.cf differs",
		"$ pcs config\na\n$ sudo pcs config\nb":                                "line 3: the same command printed different output",
		"a | CHANGED | rc=0 >>\nnode a\nb | CHANGED | rc=0 >>\nnode b":         "line 4: this output differs",
		"a | FAILED | rc=1 >>\nnode a":                                         "line 1: this Ansible log does not contain",
		"node a\n<<<<<<< HEAD\ndeadtime 5\n=======\ndeadtime 9\n>>>>>>> other": "line 2: this line is a merge conflict marker",
		"node a\n=======\ndeadtime 9\n>>>>>>> other":                           "line 4: this line is a merge conflict marker",
		"TASK [read] ***\nchanged: [a]":                                        "line 1: this Ansible log does not contain",
		"ok: [a] => {\n\"stdout_lines\": [\n\"node a\",":                       "line 2: the JSON that begins",
		"ok: [a] =>\n  stdout: \"node a":                                       "line 2: the YAML that begins",
		"From: a\nContent-Type: multipart/mixed; boundary=x\n\n--x\nnode":      "line 1: this is a multipart",
	} {
		if _, err := ExtractConfig(text, "ha.cf"); err == nil || !strings.HasPrefix(err.Error(), want) || err.Fix == "" {
			t.Errorf("%q: %v, not %s", text, err, want)
		}
	}
}

// FuzzRead checks that every returned line and every error refers to a line that exists in the input.
func FuzzRead(f *testing.F) {
	files, _ := filepath.Glob("testdata/*.txt")
	for _, file := range files {
		f.Add(readTestFile(f, file))
	}
	for _, ways := range []map[string]func(string) string{terminalCaptures, transports} {
		for _, way := range ways {
			f.Add(way("deadtime 10\nnode a=b\nnode c\n"))
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ExtractConfig(text, "ha.cf")
		if err != nil {
			got.Lines = []Line{{Number: err.Line}}
		}
		for _, l := range got.Lines {
			if l.Number < 1 || l.Number > 1+strings.Count(text, "\n") || strings.Contains(l.Text, "\n") {
				t.Fatalf("%+v, %v", l, err)
			}
		}
	})
}
