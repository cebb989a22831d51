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

	"github.com/picket-ha/picket/cmd/picket/cli"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// The tests in this file and in compatibility_slow_test.go check that scripts written for a release work with
// this version. They discover what such a script may use from the release's own binary: its help, its reason
// codes, its API routes and its responses.

// cliCommand describes a command, as parsed from its help.
type cliCommand struct {
	words    []string
	usage    string
	flags    map[string]cliFlag // by long name
	ownFlags []string           // flags that are not global
}

type cliFlag struct{ short, value string }

var (
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z]+) {2,}\S`)
	helpFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[a-z-]+)(?: (\S+))?(?:  |$)`)
	helpCode    = regexp.MustCompile(`(?m)^([A-Z][A-Z_]+)\s`)

	completedCommand = regexp.MustCompile(`(?m)^([a-z]+)\t`)
)

func programOutput(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).Output()
	if err != nil {
		t.Errorf("%s %s: %v", program, strings.Join(args, " "), err)
	}
	return string(out)
}

// parseCommands parses the help of program and returns the command named by words and all its subcommands.
func parseCommands(t *testing.T, program string, words ...string) []cliCommand {
	_, help, _ := strings.Cut(programOutput(t, program, append(slices.Clone(words), "--help")...), "Usage:\n")
	if help == "" && len(words) == 0 { // Since version 0.4.0, the top-level help lists tasks instead of commands.
		var out []cliCommand
		for _, m := range completedCommand.FindAllStringSubmatch(programOutput(t, program, "__complete", ""), -1) {
			out = append(out, parseCommands(t, program, m[1])...)
		}
		return out
	}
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
		t.Fatalf("found no flags in the help of %v:\n%s", words, help)
	}
	out := []cliCommand{c}
	for _, m := range helpCommand.FindAllStringSubmatch(head, -1) {
		if m[1] != "picket" {
			out = append(out, parseCommands(t, program, append(slices.Clone(words), m[1])...)...)
		}
	}
	return out
}

// TestOldCommands checks that every command, flag and reason code of each release still exists.
func TestOldCommands(t *testing.T) {
	r := lastRelease(t)
	old := r.program
	oldCommands, flags := parseCommands(t, old), 0
	root := cli.Commands()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range oldCommands {
		current, rest, err := root.Find(c.words)
		if err != nil || len(rest) > 0 {
			t.Errorf("the command picket %s was removed", strings.Join(c.words, " "))
			continue
		}
		current.InitDefaultHelpFlag()
		flags += len(c.ownFlags)
		for name, f := range c.flags {
			now := current.Flag(strings.TrimPrefix(name, "--"))
			if now == nil || f.short != "" && "-"+now.Shorthand != f.short || (now.NoOptDefVal != "") != (f.value == "") {
				t.Errorf("picket %s: the flag %s changed from %+v to %+v", strings.Join(c.words, " "), name, f, now)
			}
		}
	}
	codes := helpCode.FindAllStringSubmatch(programOutput(t, old, "explain"), -1)
	for _, m := range codes {
		programOutput(t, suite.binary, "explain", m[1])
	}
	if t.Logf("%d commands, %d command-specific flags, %d reason codes", len(oldCommands), flags, len(codes)); len(oldCommands) < 2 || len(codes) == 0 {
		t.Error("found too few commands or no reason codes in the old binary's output")
	}
}

// placeholderValues supplies the values for the placeholders in a help text. A key is a placeholder, or a flag
// or command whose placeholder is too vague. A placeholder that is not listed is passed literally, and the
// responses to that are compared.
var placeholderValues = map[string]string{
	"GROUP": "busy", "GROUP|NODE": "app", "NODE": "node3", "NODES": "node3", "FILE": "/etc/picket/cluster.yaml", "TIME": "1h",
	"CODE": "NO_QUORUM", "SEQ": "1", "WHEN": "1h", "ID": "ip:192.168.60.210", "DEVICE": "ipmi-1", "PORT": "8099", "cpu|heap": "heap",
	"DIR": "/etc/picket/ha.d", "duration": "1s", "--output": "out", "--replay": "/etc/picket/decision.json", "--every": "1s",
	"import keepalived": "/etc/picket/keepalived.conf", "import pacemaker": "/etc/picket/cib.xml",
	"--interface": "eth0", "--bits": "24", "--cluster": "demo", "--timeout": "2m",
}

// optionalUsage matches the bracketed parts of a usage line and all alternatives after the first.
var optionalUsage = regexp.MustCompile(`\[[^][]*\]| \| .*`)

// commandLines returns the command lines that exercise c: the minimal one from its usage line, and variants
// with an extra argument, with an unknown name, with each flag and with all flags. The argument revision fills
// the placeholders REV and N.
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
	usage := strings.Replace(c.usage, "drain [NODE]", "drain NODE", 1) // By default, the node that runs the groups would be drained.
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

// response is the part of a command's or route's result that a script may rely on.
type response struct {
	// exit code or HTTP status
	code int
	// result of outputShape
	shape map[string]string
	// text for failure messages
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

// outputShape returns the types of the values in text: by path for JSON, and by name for metrics.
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
		if _, isNumber := v.(float64); isNumber && !json.Valid([]byte(text)) {
			return out // This is text that begins with a digit, such as a random secret.
		}
		walkJSON("", v, false, func(path string, v any) {
			if v != nil {
				out[path] = jsonType(v)
			}
		})
	}
}

func TestOutputShape(t *testing.T) {
	for text, want := range map[string]int{"89ab01\n": 0, "ab8901\n": 0, "89\n": 1, "{\"a\": 1}\n{\"b\": 2}\n": 3} {
		if got := outputShape(text); len(got) != want {
			t.Errorf("%q has the shape %v, want %d values", text, got, want)
		}
	}
}

// walkJSON calls visit for v and for every value nested in it. The elements of an array share one path unless
// numbered is true.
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

// These shell scripts run a command line in an empty directory. The second one is for a command that does not
// exit on its own, and interrupts it once it has produced output.
const (
	runToCompletionScript      = `cd "$(mktemp -d)" && exec "$@"`
	interruptAfterOutputScript = `cd "$(mktemp -d)"; "$@" >out 2>err & p=$!
until [ -s out ] || [ -s err ] || ! kill -0 $p; do sleep 0.1; done
sleep 1; kill -INT $p; wait $p; code=$?; cat out; cat err >&2; exit $code`
)

// longRunningArgs lists the words and flags of the commands that do not exit on their own.
var longRunningArgs = []string{"--follow", "--watch", "web", "serve"}

// mergeResponses queries each node and returns the first node's response with the fields of all responses. This
// is needed because only the leader or an owner reports some metrics.
func mergeResponses(nodes []string, query func(node string) response) response {
	a := query(nodes[0])
	for _, n := range nodes[1:] {
		maps.Copy(a.shape, query(n).shape)
	}
	return a
}

// runAllCommands runs every command line of commands with program on the first node, and returns the responses
// by command line. It undoes the effect of each line before running the next.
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
			if len(c.words) > 1 && c.words[0] == "wait" { // Nothing changes meanwhile, so a condition that is false stays false.
				argv = slices.Concat(argv, []string{"--timeout", "3s"})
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

// undoCommand reverts the effect of a command, so that the next one finds a healthy cluster in which node3 owns
// nothing.
func (s *scenario) undoCommand(words []string) {
	s.Helper()
	switch words[0] {
	case "node":
		if slices.Contains(words, "drain") {
			s.runPicket(s.Nodes[0], "node", "undrain", placeholderValues["NODE"])
		}
		s.runPicket(s.Nodes[0], "node", "online", placeholderValues["NODE"])
	case "group":
		for _, order := range []string{"manage busy", "unban busy", "start busy"} {
			s.runPicket(s.Nodes[0], append([]string{"group"}, strings.Fields(order)...)...)
		}
		// The command's own move may not have begun, and old releases ignore a move to the node that a group is about to leave.
		for _, n := range []string{"node2", "node1"} {
			s.runPicket(s.Nodes[0], "group", "move", "busy", "--to", n)
			s.awaitStatus("busy is on "+n, func(st cluster.Status) bool { return st.Group("busy").Owner == n })
		}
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

// discoverRoutes returns the API routes of program, whose daemon must be running. It searches the binary for
// candidates. Go strings have no terminator, so it shortens each candidate until the daemon recognizes it.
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
	argv := []string{"curl", "-sS", "-w", "%{stderr}%{http_code}", "--unix-socket", cluster.ControlSocket, "http://picket" + path + query}
	if method == "POST" {
		argv = append(argv, "-d", body)
	}
	out, err := s.Lab.Run(s.ctx, node, argv...)
	s.must(err)
	code, err := strconv.Atoi(out.Stderr)
	s.must(err)
	return newResponse(code, out.Stdout, out.Stdout[:min(len(out.Stdout), 300)])
}

// callAllRoutes calls each route twice, once without parameters and once with every parameter that any route
// may need, and returns the responses.
func (s *scenario) callAllRoutes(routes []string) map[string]response {
	// Right after a fence or a reload, the status has fields that it otherwise omits.
	s.awaitStatus("any one node may be lost", func(st cluster.Status) bool { return st.Survives.AnyOne })
	// The forecast can predict an outage again for a moment, and answers are comparable only in the same state.
	call := func(node, route, query, body string) (r response) {
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
			if r = s.callRoute(node, route, query, body); r.shape[".down[]"]+r.shape[".survives.nodes[].down[]"] != "" {
				return route + " predicts no outage", nil
			}
			return "", nil
		}))
		return r
	}
	out := map[string]response{}
	for _, r := range routes {
		nodes := []string{s.awaitHealthy().Leader}
		if strings.HasSuffix(r, "metrics") {
			nodes = s.Nodes
		}
		out[r+" (bare)"] = mergeResponses(nodes, func(n string) response { return call(n, r, "", "{}") })
		out[r] = mergeResponses(nodes, func(n string) response {
			return call(n, r, "?subject=app&lose=node1&kind=heap&since=0", `{"kind":"group-cleanup","group":"idle"}`)
		})
	}
	return out
}

// linesThatNowSucceed lists the command lines that ask for what already is the case. Releases before 0.3.0
// reported that as an error.
var linesThatNowSucceed = []string{"picket init --cluster demo", "picket group unban busy --node node3"}

// assertCompatible checks that each response in after has the same code as in before, and still has every field
// with the same type.
func (s *scenario) assertCompatible(before, after map[string]response) {
	s.Helper()
	fields, successes := 0, 0
	for _, line := range slices.Sorted(maps.Keys(before)) {
		a, b := before[line], after[line]
		if a.code == 0 || a.code == 200 {
			successes++
		}
		if a.code != b.code && (b.code != 0 || !slices.Contains(linesThatNowSucceed, line)) {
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

// writeInputFiles writes the files that the command lines read: configurations of other cluster managers, and a
// decision that the release has saved.
func (s *scenario) writeInputFiles() {
	s.setFileOnAllNodes("ha.d/ha.cf", "node node1 node2\nbcast eth1\nauto_failback off\n")
	s.setFileOnAllNodes("ha.d/haresources", "node1 192.168.60.200/24/eth0\n")
	s.setFileOnAllNodes("keepalived.conf", "vrrp_instance web {\n interface eth0\n virtual_router_id 1\n priority 100\n virtual_ipaddress {\n  192.168.60.200/24\n }\n}\n")
	s.setFileOnAllNodes("cib.xml", `<cib><configuration><crm_config/><nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes><resources>`+
		`<primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="a"><nvpair id="b" name="ip" value="192.168.60.200"/>`+
		`</instance_attributes></primitive></resources><constraints/></configuration></cib>`)
	s.setFileOnAllNodes("decision.json", s.runOn(s.before.Leader, "sh", "-c", `cat "$(ls /var/lib/picket/decisions/*.json | tail -1)"`))
}
