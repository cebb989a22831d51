package inputsize

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cli"
	"github.com/picket-ha/picket/integration/tier"
)

// The outcomes of a sample other than a refusal.
const (
	accepted = "accepted" // exit code 0
	faulty   = "faulty"   // within the size limits, but with errors or losses
)

// costly precedes the message of a refusal that has exit code 1 instead of 2.
const costly = "too costly: "

// sample is a generated input. want is accepted, faulty, or a part of the message that refuses it.
type sample struct {
	name, want string
	text       text
}

func (s sample) isRefused() bool { return s.want != accepted && s.want != faulty }

// reader is a command with the samples for the file that it reads.
type reader struct {
	name, command, file string
	samples             []sample
}

var readers = []reader{
	{"cluster", "config validate", "cluster.yaml", clusterSamples},
	{"node", "config validate --type node", "node.yaml", nodeSamples},
	{"bootstrap", "config validate --type bootstrap", "bootstrap.yaml", nodeSamples},
	{"xml", "import pacemaker", "cib.xml", slices.Concat(xmlSyntax.samples(), xmlSamples)},
	{"pcs", "import pacemaker", "pcs.txt", slices.Concat(pcsSyntax.samples(), pcsSamples)},
	{"crm", "import pacemaker", "crm.txt", slices.Concat(crmSyntax.samples(), crmSamples)},
	{"keepalived", "import keepalived", "keepalived.conf", keepalivedSamples},
	{"includes", "import keepalived", "200.inc", includeSamples},
	{"ha.cf", "import heartbeat", "ha.cf", haConfigSamples},
	{"haresources", "import heartbeat", "haresources", haResourcesSamples},
}

// prepare writes a sample to a new directory, and returns the arguments that make picket read it.
func (r reader) prepare(t testing.TB, s sample) []string {
	dir := t.TempDir()
	path, files := filepath.Join(dir, r.file), map[string]string{}
	if r.command == "import heartbeat" {
		path, files = dir, map[string]string{"ha.cf": "node a b\n", "haresources": "a 10.0.0.1/8/eth0\n"}
	}
	files[r.file] = s.text()
	if r.name == "includes" { // The sample is the content of each of 200 files.
		path, files["keepalived.conf"] = dir, "include *.inc\n"
		for i := range 199 {
			files[strconv.Itoa(i)+".inc"] = files[r.file]
		}
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return append(strings.Fields(r.command), path)
}

// refusal matches one message with a cause and a fix, and optionally the quoted line.
var refusal = regexp.MustCompile(`^.+; .+ \(docs/reference/limits\.md\)\n( *\d* \| .*\n){0,2}$`)

func (s sample) checkOutcome(t testing.TB, code int, stderr string) {
	t.Helper()
	ok := code >= 0 && (code == 0) == (s.want == accepted) && !refusal.MatchString(stderr) && !strings.Contains(stderr, "goroutine ")
	if s.isRefused() {
		message, isCostly := strings.CutPrefix(s.want, costly)
		wantCode := 2
		if isCostly {
			wantCode = 1
		}
		ok = code == wantCode && refusal.MatchString(stderr) && strings.Contains(stderr, message)
	}
	if !ok {
		t.Errorf("want %q, got exit code %d after %q", s.want, code, stderr[max(len(stderr)-300, 0):])
	}
}

// checkSamples checks the outcome of the selected samples, and that none allocates more than limit bytes in total.
// Outside the slow tier, it checks only every fourth of them for each reader.
func checkSamples(t *testing.T, limit uint64, selects func(sample) bool) {
	for _, r := range readers {
		for i, s := range slices.DeleteFunc(slices.Clone(r.samples), func(s sample) bool { return !selects(s) }) {
			if !tier.Slow && i%4 != 0 {
				continue
			}
			t.Run(r.name+"/"+s.name, func(t *testing.T) {
				args := r.prepare(t, s)
				var stderr strings.Builder
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				code := cli.Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr, cli.Hooks{})
				runtime.ReadMemStats(&after)
				s.checkOutcome(t, code, stderr.String())
				if n := after.TotalAlloc - before.TotalAlloc; n > limit && !isRaceBuild() {
					t.Errorf("allocated %d MB, want at most %d MB", n/1e6, limit/1e6)
				}
			})
		}
	}
}

// isRaceBuild reports whether the race detector is on. It makes sync.Pool drop objects, so that regular expressions
// allocate many times more.
func isRaceBuild() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// TestRefusals checks that oversized input gets one message. The bound includes the memory that is freed again.
func TestRefusals(t *testing.T) { checkSamples(t, 350e6, sample.isRefused) }

// TestLargestConfigurations checks that the size limits admit the largest clusters.
func TestLargestConfigurations(t *testing.T) {
	checkSamples(t, 700e6, func(s sample) bool { return strings.HasPrefix(s.name, "largest") })
}

// TestImportsAboveClusterLimits checks the results that scripts rely on for input that is large but affordable.
func TestImportsAboveClusterLimits(t *testing.T) {
	pacemaker, keepalived := reader{command: "import pacemaker", file: "cib"}, reader{command: "import keepalived", file: "node1"}
	for _, x := range []struct {
		name           string
		reader         reader
		text           text
		code           int
		stdout, stderr string
	}{
		{"257 groups", pacemaker, crmSyntax.resources(257), 1, "r256", "on stdout is incomplete"},
		{"1025 resources in XML", pacemaker, xmlSyntax.chain(1025, 1024, 1024), 1, "r1024", "on stdout is incomplete"},
		{"1025 groups in pcs", pacemaker, pcsSyntax.resources(1025), 1, "r1024", "on stdout is incomplete"},
		{"replicated data", pacemaker, join(crmSyntax.resources(300), "primitive db galera\nms m db meta master-max=3\n"), 6, "r299", "must keep running"},
		{"16 peers", keepalived, join(numbered(1, instance), instanceHead, "unicast_peer {\n", numbered(16, "10.1.0.<j>\n"), "}}"), 1, "node17", "on stdout is incomplete"},
		{"file for 300 machines", keepalived, join(numbered(1, instance), numbered(300, "@node<j> $A=<j>\n")), 0, "10.0.0.1", "can be applied"},
		{"Heartbeat with Pacemaker", reader{command: "import heartbeat", file: "ha.cf"}, join(numbered(20, "node n<i>\n"), "crm on\n"), 4, "", "Pacemaker"},
	} {
		t.Run(x.name, func(t *testing.T) {
			var stdout, stderr strings.Builder
			code := cli.Run(t.Context(), x.reader.prepare(t, sample{text: x.text}), strings.NewReader(""), &stdout, &stderr, cli.Hooks{})
			if report := stderr.String(); code != x.code || !strings.Contains(report, x.stderr) {
				t.Errorf("got exit code %d after %q, want %d and %q", code, report[max(len(report)-300, 0):], x.code, x.stderr)
			}
			if !strings.Contains(stdout.String(), x.stdout) {
				t.Errorf("the cluster configuration lacks %q", x.stdout)
			}
		})
	}
}

// TestLimitsAreDocumented checks that the manual has every limit that a refusal names.
func TestLimitsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string]bool{}
	for _, m := range regexp.MustCompile(`(\d+)( [KM]iB)?`).FindAllStringSubmatch(strings.ReplaceAll(string(page), ",", ""), -1) {
		n, _ := strconv.Atoi(m[1])
		documented[strconv.Itoa(n<<map[string]int{" KiB": 10, " MiB": 20}[m[2]])] = true
	}
	number := regexp.MustCompile(`\d+`)
	for _, r := range readers {
		for _, s := range r.samples {
			if s.isRefused() && !documented[number.FindString(s.want)] {
				t.Errorf("%s/%s: the manual lacks the limit in %q", r.name, s.name, s.want)
			}
		}
	}
}
