//go:build integration

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// What was written against a release works with this version. What that may be is asked of the release's own program:
// its help, its codes, the routes in it, and what it answers.

// command is one command, as its help has it.
type command struct {
	words []string
	usage string
	flags map[string]flagOf // by long name
	own   []string          // the flags that not every command has
}

type flagOf struct{ short, value string }

var (
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z]+) {2,}\S`)
	helpFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[a-z-]+)(?: (\S+))?(?:  |$)`)
	helpCode    = regexp.MustCompile(`(?m)^([A-Z][A-Z_]+)\s`)
)

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).Output()
	if err != nil {
		t.Errorf("%s %s: %v", program, strings.Join(args, " "), err)
	}
	return string(out)
}

// commandsOf reads a program's help, from one command downwards.
func commandsOf(t *testing.T, program string, words ...string) []command {
	_, help, _ := strings.Cut(output(t, program, append(slices.Clone(words), "--help")...), "Usage:\n")
	head, flags, _ := strings.Cut(help, "\nFlags:\n")
	own, _, _ := strings.Cut(flags, "Global Flags:")
	c := command{words: words, flags: map[string]flagOf{}}
	c.usage, _, _ = strings.Cut(head, "\n")
	for _, m := range helpFlag.FindAllStringSubmatch(flags, -1) {
		c.flags[m[2]] = flagOf{m[1], m[3]}
		if m[2] != "--help" && len(words) > 0 && strings.Contains(own, m[0]) {
			c.own = append(c.own, m[2])
		}
	}
	if len(c.flags) == 0 {
		t.Fatalf("the help of %v is not understood:\n%s", words, help)
	}
	out := []command{c}
	for _, m := range helpCommand.FindAllStringSubmatch(head, -1) {
		if m[1] != "picket" {
			out = append(out, commandsOf(t, program, append(slices.Clone(words), m[1])...)...)
		}
	}
	return out
}

// Every command, flag and code of every release is there.
func TestOldCommands(t *testing.T) {
	eachRelease(t, func(t *testing.T, r release) {
		old := r.program
		was, is, flags := commandsOf(t, old), commandsOf(t, shared.picket), 0
		for _, c := range was {
			i := slices.IndexFunc(is, func(x command) bool { return slices.Equal(x.words, c.words) })
			if i < 0 {
				t.Errorf("picket %s is gone", strings.Join(c.words, " "))
				continue
			}
			flags += len(c.own)
			for name, f := range c.flags {
				if now, ok := is[i].flags[name]; !ok || f.short != "" && now.short != f.short || (now.value == "") != (f.value == "") {
					t.Errorf("picket %s %s was %+v and is %+v (%t)", strings.Join(c.words, " "), name, f, now, ok)
				}
			}
		}
		codes := helpCode.FindAllStringSubmatch(output(t, old, "explain"), -1)
		for _, m := range codes {
			output(t, shared.picket, "explain", m[1])
		}
		if t.Logf("%d commands, %d flags of their own, %d codes", len(was), flags, len(codes)); len(was) < 2 || len(codes) == 0 {
			t.Error("the program was not understood")
		}
	})
}

// values fill the placeholders of a help, and the flags whose placeholder says too little. One that is not here is
// passed as it is, and the answers to that are compared.
var values = map[string]string{
	"GROUP": "busy", "GROUP|NODE": "app", "NODE": "node3", "NODES": "node3", "FILE": "/etc/picket/cluster.yaml", "TIME": "1h",
	"CODE": "NO_QUORUM", "SEQ": "1", "WHEN": "1h", "ID": "ip:192.168.60.210", "DEVICE": "ipmi-1", "PORT": "8099", "cpu|heap": "heap",
	"DIR": "/etc/picket/ha.d", "duration": "1s", "--output": "out", "--replay": "/etc/picket/decision.json", "--every": "1s",
	"import keepalived": "/etc/picket/keepalived.conf", "import pacemaker": "/etc/picket/cib.xml",
	"--interface": "eth0", "--bits": "24", "--cluster": "demo",
}

// optional is what a usage line has in brackets, and the alternatives after the first.
var optional = regexp.MustCompile(`\[[^][]*\]| \| .*`)

// lines are command lines for a command: what its usage demands, that with each flag and with all, with a name that nobody
// has, and with a word too many.
func (c command) lines(revision string) [][]string {
	value := func(keys ...string) string {
		for _, k := range keys {
			if k == "REV" || k == "N" {
				return revision
			}
			if v, ok := values[k]; ok {
				return v
			}
		}
		return keys[len(keys)-1]
	}
	usage := c.usage
	for optional.MatchString(usage) {
		usage = optional.ReplaceAllString(usage, "")
	}
	base := slices.Clone(c.words)
	for _, w := range strings.Fields(usage)[1+len(c.words):] {
		base = append(base, value(strings.Join(c.words, " "), strings.TrimSuffix(w, "...")))
	}
	out, all := [][]string{base, append(slices.Clone(base), "nobody", "else")}, base
	if len(base) > len(c.words) {
		out = append(out, append(slices.Clone(base[:len(base)-1]), "nobody"))
	}
	for _, name := range c.own {
		flag := []string{name}
		if v := c.flags[name].value; v != "" {
			flag = append(flag, value(name, v))
		}
		out, all = append(out, slices.Concat(base, flag)), slices.Concat(all, flag)
		if slices.Contains(c.own, "--json") && name != "--json" {
			out = append(out, slices.Concat(base, flag, []string{"--json"}))
		}
	}
	if len(c.own) > 2 || len(c.own) == 2 && !slices.Contains(c.own, "--json") {
		out = append(out, all)
	}
	return out
}

// answer is what a script may rely on: the exit code or HTTP status, and the types of the JSON by their paths, or the
// names of metrics.
type answer struct {
	code  int
	shape map[string]string
	said  string
	// conditions lists the codes of the status conditions, because many fields appear only while there is one.
	conditions []string
}

func newAnswer(code int, stdout, said string) answer {
	a := answer{code: code, shape: shapeOf(stdout), said: said}
	var status struct{ Conditions []struct{ Code string } }
	_ = json.Unmarshal([]byte(stdout), &status) // Most answers are not a status.
	for _, c := range status.Conditions {
		a.conditions = append(a.conditions, c.Code)
	}
	return a
}

var metricType = regexp.MustCompile(`(?m)^# TYPE (picket_\S+) (\S+)`)

func shapeOf(text string) map[string]string {
	out := map[string]string{}
	for _, m := range metricType.FindAllStringSubmatch(text, -1) {
		out[m[1]] = m[2]
	}
	for d := json.NewDecoder(strings.NewReader(text)); ; {
		var v any
		if d.Decode(&v) != nil {
			return out
		}
		leaves("", v, false, func(path string, v any) {
			if v != nil {
				out[path] = typeOf(v)
			}
		})
	}
}

// leaves visits a JSON value and all that it holds. The elements of a list have one path, unless they are numbered.
func leaves(path string, v any, numbered bool, visit func(path string, v any)) {
	visit(path, v)
	switch v := v.(type) {
	case map[string]any:
		for k, x := range v {
			leaves(path+"."+k, x, numbered, visit)
		}
	case []any:
		for i, x := range v {
			at := "[]"
			if numbered {
				at = fmt.Sprintf("[%d]", i)
			}
			leaves(path+at, x, numbered, visit)
		}
	}
}

func typeOf(v any) string {
	if _, is := v.([]any); is {
		return "array"
	}
	return fmt.Sprintf("%T", v)
}

// How a command line is run. One without an end is interrupted when it has begun to answer.
const (
	toItsEnd      = `cd "$(mktemp -d)" && exec "$@"`
	untilItSpeaks = `cd "$(mktemp -d)"; "$@" >out 2>err & p=$!
until [ -s out ] || [ -s err ] || ! kill -0 $p; do sleep 0.1; done
sleep 1; kill -INT $p; wait $p; code=$?; cat out; cat err >&2; exit $code`
)

// runUntilInterrupted lists the words and flags of the commands that do not exit on their own.
var runUntilInterrupted = []string{"--follow", "--watch", "web", "serve"}

// merged is the answer of the first node with the fields of all: some metrics are the leader's, some an owner's.
func merged(nodes []string, ask func(node string) answer) answer {
	a := ask(nodes[0])
	for _, n := range nodes[1:] {
		maps.Copy(a.shape, ask(n).shape)
	}
	return a
}

// ask gives every command line of a release to a program on the first node. What a line has changed is undone.
func (s *story) ask(program string, commands []command) map[string]answer {
	out := map[string]answer{}
	var refused []string
	for _, c := range commands {
		works := false
		for i := range c.lines("") {
			name, argv := strings.Join(c.lines("REV")[i], " "), c.lines("REV")[i]
			if slices.Contains(argv, "REV") {
				var conf struct{ Revision uint64 }
				s.decode(s.Nodes[0], &conf, "status", "--json")
				argv = c.lines(strconv.FormatUint(conf.Revision, 10))[i]
			}
			script, nodes := toItsEnd, s.Nodes[:1]
			if slices.ContainsFunc(argv, func(arg string) bool { return slices.Contains(runUntilInterrupted, arg) }) {
				script = untilItSpeaks
			}
			if slices.Contains(argv, "metrics") {
				nodes = s.Nodes
			}
			got := merged(nodes, func(n string) answer {
				got, err := s.Lab.Run(s.ctx, n, slices.Concat([]string{"sh", "-c", script, "sh", program}, argv)...)
				s.must(err)
				return newAnswer(got.Code, got.Stdout, got.Stderr)
			})
			out["picket "+name] = got
			if works = works || got.code == 0; got.code == 0 && len(c.words) > 0 {
				s.undo(c.words)
			}
		}
		if !works {
			refused = append(refused, strings.Join(c.words, " "))
		}
	}
	s.Logf("of these commands only the refusals are seen: %q", refused)
	return out
}

// undo brings back the cluster in which each line is given: all is well, and node3 owns nothing.
func (s *story) undo(words []string) {
	s.Helper()
	switch words[0] {
	case "node":
		s.picket(s.Nodes[0], "node", "online", values["NODE"])
	case "group":
		for _, order := range []string{"manage busy", "unban busy", "start busy", "move busy --to node1"} {
			s.picket(s.Nodes[0], append([]string{"group"}, strings.Fields(order)...)...)
		}
		s.await("busy is back", func(st cluster.Status) bool { return st.Group("busy").Owner == "node1" })
	case "fence":
		s.await("no fence is open", func(cluster.Status) bool {
			return !slices.ContainsFunc(s.history(), func(f cluster.Fence) bool { return f.Evidence == "" })
		})
	case "ca", "key", "reload", "apply":
	default:
		return
	}
	s.atRest()
}

var routeInProgram = regexp.MustCompile(`(GET|POST) /v1/[a-z-]+`)

// routesOf finds the routes of a program whose daemon runs. Its strings have no ends: the daemon says where a route's is.
func (s *story) routesOf(program string) []string {
	b, err := os.ReadFile(program)
	s.must(err)
	found := map[string]bool{}
	for _, m := range routeInProgram.FindAll(b, -1) {
		for r := string(m); !strings.HasSuffix(r, "/"); r = r[:len(r)-1] {
			if s.request(s.owner, r, "", "{}").code != 404 {
				found[r] = true
				break
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func (s *story) request(node, route, query, body string) answer {
	s.Helper()
	method, path, _ := strings.Cut(route, " ")
	argv := []string{"curl", "-sS", "-w", "%{stderr}%{http_code}", "--unix-socket", socket, "http://picket" + path + query}
	if method == "POST" {
		argv = append(argv, "-d", body)
	}
	out, err := s.Lab.Run(s.ctx, node, argv...)
	s.must(err)
	code, err := strconv.Atoi(out.Stderr)
	s.must(err)
	return newAnswer(code, out.Stdout, out.Stdout[:min(len(out.Stdout), 300)])
}

// call asks every route: with nothing, and with what any of them may want.
func (s *story) call(routes []string) map[string]answer {
	// Right after a fence or a reload status has fields that it leaves out at rest.
	s.await("any one node may be lost", func(st cluster.Status) bool { return st.Survives.AnyOne })
	out := map[string]answer{}
	for _, r := range routes {
		nodes := []string{s.well().Leader}
		if strings.HasSuffix(r, "metrics") {
			nodes = s.Nodes
		}
		out[r+" (bare)"] = merged(nodes, func(n string) answer { return s.request(n, r, "", "{}") })
		out[r] = merged(nodes, func(n string) answer {
			return s.request(n, r, "?subject=app&lose=node1&kind=heap&since=0", `{"kind":"group-cleanup","group":"idle"}`)
		})
	}
	return out
}

// answersAs demands the same exit codes, and every field with its type.
func (s *story) answersAs(was, is map[string]answer) {
	s.Helper()
	fields, fine := 0, 0
	for _, line := range slices.Sorted(maps.Keys(was)) {
		a, b := was[line], is[line]
		if a.code == 0 || a.code == 200 {
			fine++
		}
		if a.code != b.code {
			s.Errorf("%s: %d, and it was %d\nsays: %s\nsaid: %s", line, b.code, a.code, b.said, a.said)
			continue
		}
		for _, path := range slices.Sorted(maps.Keys(a.shape)) {
			if fields++; b.shape[path] != a.shape[path] {
				s.Errorf("%s: %s is %q, and was %q (conditions: %v, and were %v)", line, path, b.shape[path], a.shape[path], b.conditions, a.conditions)
			}
		}
	}
	s.Logf("%d answers are compared, %d of them successes, with %d fields", len(was), fine, fields)
}

// inputs writes the files that command lines read: of other cluster managers, and a decision that the release has saved.
func (s *story) inputs() {
	s.everywhere("ha.d/ha.cf", "node node1 node2\nbcast eth1\nauto_failback off\n")
	s.everywhere("ha.d/haresources", "node1 192.168.60.200/24/eth0\n")
	s.everywhere("keepalived.conf", "vrrp_instance web {\n interface eth0\n virtual_router_id 1\n priority 100\n virtual_ipaddress {\n  192.168.60.200/24\n }\n}\n")
	s.everywhere("cib.xml", `<cib><configuration><crm_config/><nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes><resources>`+
		`<primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="a"><nvpair id="b" name="ip" value="192.168.60.200"/>`+
		`</instance_attributes></primitive></resources><constraints/></configuration></cib>`)
	s.everywhere("decision.json", s.on(s.before.Leader, "sh", "-c", `cat "$(ls /var/lib/picket/decisions/*.json | tail -1)"`))
}
