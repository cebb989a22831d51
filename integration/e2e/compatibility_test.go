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

// cliCommand is one command, as its help has it.
type cliCommand struct {
	words    []string
	usage    string
	flags    map[string]cliFlag // by long name
	ownFlags []string           // the flags that not every command has
}

type cliFlag struct{ short, value string }

var (
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z]+) {2,}\S`)
	helpFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[a-z-]+)(?: (\S+))?(?:  |$)`)
	helpCode    = regexp.MustCompile(`(?m)^([A-Z][A-Z_]+)\s`)
)

func programOutput(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).Output()
	if err != nil {
		t.Errorf("%s %s: %v", program, strings.Join(args, " "), err)
	}
	return string(out)
}

// parseCommands reads a program's help, from one command downwards.
func parseCommands(t *testing.T, program string, words ...string) []cliCommand {
	_, help, _ := strings.Cut(programOutput(t, program, append(slices.Clone(words), "--help")...), "Usage:\n")
	head, flags, _ := strings.Cut(help, "\nFlags:\n")
	own, _, _ := strings.Cut(flags, "Global Flags:")
	c := cliCommand{words: words, flags: map[string]cliFlag{}}
	c.usage, _, _ = strings.Cut(head, "\n")
	for _, m := range helpFlag.FindAllStringSubmatch(flags, -1) {
		c.flags[m[2]] = cliFlag{m[1], m[3]}
		if m[2] != "--help" && len(words) > 0 && strings.Contains(own, m[0]) {
			c.ownFlags = append(c.ownFlags, m[2])
		}
	}
	if len(c.flags) == 0 {
		t.Fatalf("the help of %v is not understood:\n%s", words, help)
	}
	out := []cliCommand{c}
	for _, m := range helpCommand.FindAllStringSubmatch(head, -1) {
		if m[1] != "picket" {
			out = append(out, parseCommands(t, program, append(slices.Clone(words), m[1])...)...)
		}
	}
	return out
}

// Every command, flag and code of every release is there.
func TestOldCommands(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r release) {
		old := r.program
		oldCommands, newCommands, flags := parseCommands(t, old), parseCommands(t, suite.binary), 0
		for _, c := range oldCommands {
			i := slices.IndexFunc(newCommands, func(x cliCommand) bool { return slices.Equal(x.words, c.words) })
			if i < 0 {
				t.Errorf("picket %s is gone", strings.Join(c.words, " "))
				continue
			}
			flags += len(c.ownFlags)
			for name, f := range c.flags {
				if now, ok := newCommands[i].flags[name]; !ok || f.short != "" && now.short != f.short || (now.value == "") != (f.value == "") {
					t.Errorf("picket %s %s was %+v and is %+v (%t)", strings.Join(c.words, " "), name, f, now, ok)
				}
			}
		}
		codes := helpCode.FindAllStringSubmatch(programOutput(t, old, "explain"), -1)
		for _, m := range codes {
			programOutput(t, suite.binary, "explain", m[1])
		}
		if t.Logf("%d commands, %d flags of their own, %d codes", len(oldCommands), flags, len(codes)); len(oldCommands) < 2 || len(codes) == 0 {
			t.Error("the program was not understood")
		}
	})
}

// placeholderValues fill the placeholders of a help, and the flags whose placeholder says too little. One that is not here is
// passed as it is, and the answers to that are compared.
var placeholderValues = map[string]string{
	"GROUP": "busy", "GROUP|NODE": "app", "NODE": "node3", "NODES": "node3", "FILE": "/etc/picket/cluster.yaml", "TIME": "1h",
	"CODE": "NO_QUORUM", "SEQ": "1", "WHEN": "1h", "ID": "ip:192.168.60.210", "DEVICE": "ipmi-1", "PORT": "8099", "cpu|heap": "heap",
	"DIR": "/etc/picket/ha.d", "duration": "1s", "--output": "out", "--replay": "/etc/picket/decision.json", "--every": "1s",
	"import keepalived": "/etc/picket/keepalived.conf", "import pacemaker": "/etc/picket/cib.xml",
	"--interface": "eth0", "--bits": "24", "--cluster": "demo",
}

// optionalUsage is what a usage line has in brackets, and the alternatives after the first.
var optionalUsage = regexp.MustCompile(`\[[^][]*\]| \| .*`)

// commandLines are command lines for a command: what its usage demands, that with each flag and with all, with a name that nobody
// has, and with a word too many.
func (c cliCommand) commandLines(revision string) [][]string {
	value := func(keys ...string) string {
		for _, k := range keys {
			if k == "REV" || k == "N" {
				return revision
			}
			if v, ok := placeholderValues[k]; ok {
				return v
			}
		}
		return keys[len(keys)-1]
	}
	usage := c.usage
	for optionalUsage.MatchString(usage) {
		usage = optionalUsage.ReplaceAllString(usage, "")
	}
	base := slices.Clone(c.words)
	for _, word := range strings.Fields(usage)[1+len(c.words):] {
		base = append(base, value(strings.Join(c.words, " "), strings.TrimSuffix(word, "...")))
	}
	out, all := [][]string{base, append(slices.Clone(base), "nobody", "else")}, base
	if len(base) > len(c.words) {
		out = append(out, append(slices.Clone(base[:len(base)-1]), "nobody"))
	}
	for _, name := range c.ownFlags {
		flag := []string{name}
		if v := c.flags[name].value; v != "" {
			flag = append(flag, value(name, v))
		}
		out, all = append(out, slices.Concat(base, flag)), slices.Concat(all, flag)
		if slices.Contains(c.ownFlags, "--json") && name != "--json" {
			out = append(out, slices.Concat(base, flag, []string{"--json"}))
		}
	}
	if len(c.ownFlags) > 2 || len(c.ownFlags) == 2 && !slices.Contains(c.ownFlags, "--json") {
		out = append(out, all)
	}
	return out
}

// response is what a script may rely on: the exit code or HTTP status, and the types of the JSON by their paths, or the
// names of metrics.
type response struct {
	code       int
	shape      map[string]string
	diagnostic string
	// conditions lists the codes of the status conditions, because many fields appear only while there is one.
	conditions []string
}

func newResponse(code int, stdout, diagnostic string) response {
	a := response{code: code, shape: outputShape(stdout), diagnostic: diagnostic}
	var status struct{ Conditions []struct{ Code string } }
	_ = json.Unmarshal([]byte(stdout), &status) // Most answers are not a status.
	for _, c := range status.Conditions {
		a.conditions = append(a.conditions, c.Code)
	}
	return a
}

var metricType = regexp.MustCompile(`(?m)^# TYPE (picket_\S+) (\S+)`)

func outputShape(text string) map[string]string {
	out := map[string]string{}
	for _, m := range metricType.FindAllStringSubmatch(text, -1) {
		out[m[1]] = m[2]
	}
	for d := json.NewDecoder(strings.NewReader(text)); ; {
		var v any
		if d.Decode(&v) != nil {
			return out
		}
		walkJSON("", v, false, func(path string, v any) {
			if v != nil {
				out[path] = jsonType(v)
			}
		})
	}
}

// walkJSON visits a JSON value and all that it holds. The elements of a list have one path, unless they are numbered.
func walkJSON(path string, v any, numbered bool, visit func(path string, v any)) {
	visit(path, v)
	switch v := v.(type) {
	case map[string]any:
		for k, x := range v {
			walkJSON(path+"."+k, x, numbered, visit)
		}
	case []any:
		for i, x := range v {
			at := "[]"
			if numbered {
				at = fmt.Sprintf("[%d]", i)
			}
			walkJSON(path+at, x, numbered, visit)
		}
	}
}

func jsonType(v any) string {
	if _, isArray := v.([]any); isArray {
		return "array"
	}
	return fmt.Sprintf("%T", v)
}

// How a command line is run. One without an end is interrupted when it has begun to answer.
const (
	runToCompletionScript      = `cd "$(mktemp -d)" && exec "$@"`
	interruptAfterOutputScript = `cd "$(mktemp -d)"; "$@" >out 2>err & p=$!
until [ -s out ] || [ -s err ] || ! kill -0 $p; do sleep 0.1; done
sleep 1; kill -INT $p; wait $p; code=$?; cat out; cat err >&2; exit $code`
)

// longRunningArgs lists the words and flags of the commands that do not exit on their own.
var longRunningArgs = []string{"--follow", "--watch", "web", "serve"}

// mergeResponses is the answer of the first node with the fields of all: some metrics are the leader's, some an owner's.
func mergeResponses(nodes []string, query func(node string) response) response {
	a := query(nodes[0])
	for _, n := range nodes[1:] {
		maps.Copy(a.shape, query(n).shape)
	}
	return a
}

// runAllCommands gives every command line of a release to a program on the first node. What a line has changed is undone.
func (s *scenario) runAllCommands(program string, commands []cliCommand) map[string]response {
	out := map[string]response{}
	var refused []string
	for _, c := range commands {
		works := false
		for i := range c.commandLines("") {
			name, argv := strings.Join(c.commandLines("REV")[i], " "), c.commandLines("REV")[i]
			if slices.Contains(argv, "REV") {
				var conf struct{ Revision uint64 }
				s.decodeOutput(s.Nodes[0], &conf, "status", "--json")
				argv = c.commandLines(strconv.FormatUint(conf.Revision, 10))[i]
			}
			script, nodes := runToCompletionScript, s.Nodes[:1]
			if slices.ContainsFunc(argv, func(arg string) bool { return slices.Contains(longRunningArgs, arg) }) {
				script = interruptAfterOutputScript
			}
			if slices.Contains(argv, "metrics") {
				nodes = s.Nodes
			}
			got := mergeResponses(nodes, func(n string) response {
				got, err := s.Lab.Run(s.ctx, n, slices.Concat([]string{"sh", "-c", script, "sh", program}, argv)...)
				s.must(err)
				return newResponse(got.Code, got.Stdout, got.Stderr)
			})
			out["picket "+name] = got
			if works = works || got.code == 0; got.code == 0 && len(c.words) > 0 {
				s.undoCommand(c.words)
			}
		}
		if !works {
			refused = append(refused, strings.Join(c.words, " "))
		}
	}
	s.Logf("of these commands only the refusals are seen: %q", refused)
	return out
}

// undoCommand brings back the cluster in which each line is given: all is well, and node3 owns nothing.
func (s *scenario) undoCommand(words []string) {
	s.Helper()
	switch words[0] {
	case "node":
		s.runPicket(s.Nodes[0], "node", "online", placeholderValues["NODE"])
	case "group":
		for _, order := range []string{"manage busy", "unban busy", "start busy", "move busy --to node1"} {
			s.runPicket(s.Nodes[0], append([]string{"group"}, strings.Fields(order)...)...)
		}
		s.awaitStatus("busy is back", func(st cluster.Status) bool { return st.Group("busy").Owner == "node1" })
	case "fence":
		s.awaitStatus("no fence is open", func(cluster.Status) bool {
			return !slices.ContainsFunc(s.fenceHistory(), func(f cluster.Fence) bool { return f.Evidence == "" })
		})
	case "ca", "key", "reload", "apply":
	default:
		return
	}
	s.awaitQuiescent()
}

var routeInProgram = regexp.MustCompile(`(GET|POST) /v1/[a-z-]+`)

// discoverRoutes finds the routes of a program whose daemon runs. Its strings have no ends: the daemon says where a route's is.
func (s *scenario) discoverRoutes(program string) []string {
	b, err := os.ReadFile(program)
	s.must(err)
	found := map[string]bool{}
	for _, m := range routeInProgram.FindAll(b, -1) {
		for r := string(m); !strings.HasSuffix(r, "/"); r = r[:len(r)-1] {
			if s.callRoute(s.owner, r, "", "{}").code != 404 {
				found[r] = true
				break
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func (s *scenario) callRoute(node, route, query, body string) response {
	s.Helper()
	method, path, _ := strings.Cut(route, " ")
	argv := []string{"curl", "-sS", "-w", "%{stderr}%{http_code}", "--unix-socket", controlSocket, "http://picket" + path + query}
	if method == "POST" {
		argv = append(argv, "-d", body)
	}
	out, err := s.Lab.Run(s.ctx, node, argv...)
	s.must(err)
	code, err := strconv.Atoi(out.Stderr)
	s.must(err)
	return newResponse(code, out.Stdout, out.Stdout[:min(len(out.Stdout), 300)])
}

// callAllRoutes asks every route: with nothing, and with what any of them may want.
func (s *scenario) callAllRoutes(routes []string) map[string]response {
	// Right after a fence or a reload status has fields that it leaves out at rest.
	s.awaitStatus("any one node may be lost", func(st cluster.Status) bool { return st.Survives.AnyOne })
	out := map[string]response{}
	for _, r := range routes {
		nodes := []string{s.awaitHealthy().Leader}
		if strings.HasSuffix(r, "metrics") {
			nodes = s.Nodes
		}
		out[r+" (bare)"] = mergeResponses(nodes, func(n string) response { return s.callRoute(n, r, "", "{}") })
		out[r] = mergeResponses(nodes, func(n string) response {
			return s.callRoute(n, r, "?subject=app&lose=node1&kind=heap&since=0", `{"kind":"group-cleanup","group":"idle"}`)
		})
	}
	return out
}

// assertCompatible demands the same exit codes, and every field with its type.
func (s *scenario) assertCompatible(before, after map[string]response) {
	s.Helper()
	fields, successes := 0, 0
	for _, line := range slices.Sorted(maps.Keys(before)) {
		a, b := before[line], after[line]
		if a.code == 0 || a.code == 200 {
			successes++
		}
		if a.code != b.code {
			s.Errorf("%s: %d, and it was %d\nsays: %s\nsaid: %s", line, b.code, a.code, b.diagnostic, a.diagnostic)
			continue
		}
		for _, path := range slices.Sorted(maps.Keys(a.shape)) {
			if fields++; b.shape[path] != a.shape[path] {
				s.Errorf("%s: %s is %q, and was %q (conditions: %v, and were %v)", line, path, b.shape[path], a.shape[path], b.conditions, a.conditions)
			}
		}
	}
	s.Logf("%d answers are compared, %d of them successes, with %d fields", len(before), successes, fields)
}

// writeInputFiles writes the files that command lines read: of other cluster managers, and a decision that the release has saved.
func (s *scenario) writeInputFiles() {
	s.setFileOnAllNodes("ha.d/ha.cf", "node node1 node2\nbcast eth1\nauto_failback off\n")
	s.setFileOnAllNodes("ha.d/haresources", "node1 192.168.60.200/24/eth0\n")
	s.setFileOnAllNodes("keepalived.conf", "vrrp_instance web {\n interface eth0\n virtual_router_id 1\n priority 100\n virtual_ipaddress {\n  192.168.60.200/24\n }\n}\n")
	s.setFileOnAllNodes("cib.xml", `<cib><configuration><crm_config/><nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes><resources>`+
		`<primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="a"><nvpair id="b" name="ip" value="192.168.60.200"/>`+
		`</instance_attributes></primitive></resources><constraints/></configuration></cib>`)
	s.setFileOnAllNodes("decision.json", s.runOn(s.before.Leader, "sh", "-c", `cat "$(ls /var/lib/picket/decisions/*.json | tail -1)"`))
}
