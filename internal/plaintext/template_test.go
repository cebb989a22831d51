package plaintext

import (
	"strings"
	"testing"
)

func stripHashComment(line string) string {
	code, _, _ := strings.Cut(" "+line, " #")
	return strings.TrimPrefix(code, " ")
}

func TestFindConflictMarker(t *testing.T) {
	for text, want := range map[string]int{
		"a\n<<<<<<< HEAD\nb 1\n=======\nb 2\n>>>>>>> topic":                2,
		"a\n<<<<<<< ours\nb 1\n||||||| base\nb 0\n=======\nb 2\n>>>>>>> x": 2,
		"a\n<<<<<<<<< Temporary merge branch 1\nb":                         2,
		"a\n    <<<<<<< HEAD\nb":                                           2,
		"<<<<<<<\nb":                                                       1,
		"b 1\n||||||| merged common ancestors\nb 0":                        2,
		"b 1\n=======\nb 2\n>>>>>>>>>>>> 1a2b3c4 (Change b)":               4,
		"b 1\n=======\nb 2":                                                2,
		"a {\n  b 1\n=======\n  c 2\n}":                                    3,
		"Cluster\n=======\nnode a":                                         0,
		"My cluster\n=======\n\nnode a":                                    0,
		"# b\n=======\n# c":                                                0,
		"b 1\n============\nb 2":                                           0,
		"# <<<<<<< HEAD\n# =======\n# >>>>>>> topic":                       0,
		"<<<<<<<< cut here >>>>>>>>\nnode a":                               0,
		">>>>>> She wrote:\n>>>>>>> node a":                                0,
		"password: <<<<<<< x\n<<<<<<\n<<<<<<<<x":                           0,
	} {
		got := 0
		if err := FindConflictMarker(strings.Split(text, "\n")); err != nil {
			got = err.Line
		}
		if got != want {
			t.Errorf("%q: found a marker on line %d, want line %d", text, got, want)
		}
	}
}

func TestExpressions(t *testing.T) {
	for line, want := range map[string]string{
		"ip: {{ vip }}/24":               "{{ vip }}",
		`ip: "{{vip}}"`:                  "{{vip}}",
		"name: {{ .Values.name }}":       "{{ .Values.name }}",
		"nodes: {{":                      "{{",
		"{% for n in nodes %}":           "{% for n in nodes %}",
		"{%- endif -%}":                  "{%- endif -%}",
		"{% if a and":                    "{% if ",
		"ip: <%= @vip %>":                "<%= @vip %>",
		"%{ for n in nodes ~}":           "%{ for",
		"ip: ${var.vip}":                 "${var.vip}",
		"ip: ${VIP}":                     "${VIP}",
		"docker inspect {{ container }}": "{{ container }}",

		"a: {b: {c: d}}":                                      "",
		"# {{ ansible_managed }}":                             "",
		"a: b # {{ c }}":                                      "",
		"a: '{{ b }}' # picket: literal":                      "",
		"docker inspect -f '{{.State.Running}}' web":          "",
		"podman ps --format '{{range .Names}}{{.}}{{end}}'":   "",
		"-P a{{b -U <%x -H {%9 $HOME ${} 100% %{http_code} }": "",
	} {
		got := ""
		for e := range Expressions([]string{line}, stripHashComment) {
			got += e.Text
		}
		if got != want {
			t.Errorf("%s: found %q, want %q", line, got, want)
		}
	}
}

func TestIsVariableInText(t *testing.T) {
	for line, want := range map[string]bool{
		"cmd: run --home ${HOME} -v": true, `cmd="${BIN:-/bin}/run"`: true, "cmd: '${BIN} -v'": true,
		"ip: ${IP}": false, `{ip: "${IP}", a: b}`: false, "args: [a, ${B}]": false, "                    - ${A}": false,
		`value="${IP}"/>`: false, "ip=${IP} nic=eth0": false, "cmd: run ${var.name} -v": false,
	} {
		n := 0
		for e := range Expressions([]string{line}, stripHashComment) {
			if n++; e.IsVariableInText() != want {
				t.Errorf("%s: IsVariableInText is %t", line, !want)
			}
		}
		if n != 1 {
			t.Errorf("%s: found %d expressions, want 1", line, n)
		}
	}
}

// FuzzUnfinished checks that every finding refers to a line of the input, and that following the advice for a
// literal value removes it.
func FuzzUnfinished(f *testing.F) {
	for _, s := range []string{"a\n<<<<<<< b\n=======\n>>>>>>> c", " a\n=======\nb", "a: {{ b }} ${c} <%= d %> {% e %} {$f} %{if"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		lines := strings.Split(text, "\n")
		if err := FindConflictMarker(lines); err != nil && !strings.ContainsAny(lines[err.Line-1], "<|=>") {
			t.Fatalf("line %d is not a marker", err.Line)
		}
		for e := range Expressions(lines, stripHashComment) {
			line := lines[e.Refusal().Line-1]
			if !strings.HasPrefix(line, e.Before+e.Text) || strings.Contains(e.Refusal().Text, "()") {
				t.Fatalf("%+v does not describe %q", e, line)
			}
			for range Expressions([]string{line + " " + LiteralComment}, stripHashComment) {
				t.Fatalf("%q is refused although it is marked as literal", line)
			}
		}
	})
}
