package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// demoWidth is the width of the demo's output, in columns.
const demoWidth = 80

// demoPrinter prints the demo's output as plain ASCII in at most demoWidth columns.
type demoPrinter struct {
	w        io.Writer
	lastKind string // kind of the most recent step
}

func (s *demoPrinter) printASCII(text string) { fmt.Fprint(s.w, toASCII(text)) }

func (s *demoPrinter) printLine(text string) {
	fmt.Fprintln(s.w, strings.TrimRight(toASCII(text), " "))
}

// printParagraph prints text wrapped to demoWidth. The first line begins with head, and the other lines are
// indented to match it.
func (s *demoPrinter) printParagraph(head, text string) {
	indent := strings.Repeat(" ", len(head))
	cur := ""
	for _, word := range strings.Fields(text) {
		if cur != "" && len(head)+len(cur)+1+len(word) > demoWidth {
			s.printLine(head + cur)
			head, cur = indent, ""
		}
		if cur != "" {
			cur += " "
		}
		cur += word
	}
	s.printLine(head + cur)
}

// toASCII replaces with "?" every character other than printable ASCII and newline.
func toASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || (r >= 32 && r < 127) {
			return r
		}
		return '?'
	}, text)
}

func (s *demoPrinter) printIntro() {
	s.printLine("picket demo: three nodes keep a virtual IP running on exactly one node.")
	s.printLine("")
	s.printParagraph("", `Each node is a real picket daemon with its own network interfaces, running in Linux namespaces on this machine. Each node has a simulated BMC that speaks IPMI 2.0 and really stops and starts the node. A client on the public network polls the virtual IP 200 times a second. Observers that are independent of picket check that two nodes never have the address at the same time (split brain).`)
	s.printLine("")
	s.printASCII(`   client .250      observer .251
        |                 |
  ------+-----+-----------+----+--------------+------  192.168.60.0/24 (eth0)
              |                |              |
            node1            node2          node3       VIP: 192.168.60.200
              |                |              |
        ------+----------------+--------------+------  10.10.10.0/24 (eth1)
         BMC .101         BMC .102       BMC .103       10.20.30.0/24 (mgmt0)

`)
	s.printLine("Creating the cluster:")
}

// printCommand prints a command that was run to create the cluster, with its join token masked. If the command
// failed, it also prints the command's stderr.
func (s *demoPrinter) printCommand(node string, argv []string, out netlab.Output) {
	var words []string
	for i, a := range argv {
		if i > 0 && argv[i-1] == "--token" {
			a = "TOKEN"
		}
		words = append(words, a)
	}
	s.printParagraph(fmt.Sprintf("  [%s] ", node), strings.Join(words, " "))
	if out.Code != 0 {
		s.printParagraph("          ", out.Stderr)
	}
}

func (s *demoPrinter) printClusterReady(ctx context.Context, c *cluster.Cluster, took time.Duration) {
	s.printLine(fmt.Sprintf("  The cluster was ready in %.1f s. Output of picket status:", took.Seconds()))
	s.printLine("")
	out, err := c.PicketQuiet(ctx, c.Nodes[0], "status")
	if err != nil {
		return // The first scenario will report the problem.
	}
	for _, l := range strings.Split(strings.TrimSpace(out.Stdout), "\n") {
		s.printLine(l)
	}
}

func (s *demoPrinter) printScenarioHeading(n int, sc cluster.Scenario) {
	s.lastKind = ""
	head := fmt.Sprintf("== %d. %s ", n, sc.Title)
	s.printLine("")
	s.printLine(head + strings.Repeat("=", max(0, demoWidth-len(head))))
}

// printStep prints one step of a running scenario. since is the time since the fault was injected.
func (s *demoPrinter) printStep(kind, text string, since time.Duration) {
	head := ""
	switch kind {
	case cluster.OutputCommand:
		head = "  action   "
	case cluster.OutputResponse:
		head = "             "
		if text == "" {
			return
		}
	case cluster.OutputEvent:
		head = fmt.Sprintf("  %+8.3f s ", since.Seconds())
	case cluster.OutputNote:
		head = "           "
	case cluster.OutputClient:
		head = "  client   "
	case cluster.OutputPassed:
		head = "  ok       "
	case cluster.OutputFailed:
		head = "  FAILED   "
	}
	if kind == cluster.OutputEvent && s.lastKind != cluster.OutputEvent {
		s.printLine("  cluster events, with the time since the fault:")
	}
	s.lastKind = kind
	s.printParagraph(head, text)
}

func (s *demoPrinter) printVerdict(r cluster.Result) {
	if r.OK() {
		s.printLine(fmt.Sprintf("  result   passed (%d checks)", len(r.Checks)))
		return
	}
	s.printLine("  result   FAILED")
}

func (s *demoPrinter) printObserverReport(r check.Report, took time.Duration) {
	s.printLine("")
	s.printParagraph("", fmt.Sprintf("Independent observers (an ARP prober, a writer and a lock check on every node, and the power and BMC records) monitored the cluster for %.0f s:", took.Seconds()))
	s.printLine("  " + r.Summary())
	var b strings.Builder
	if !r.OK() && r.Write(&b) == nil {
		s.printASCII(b.String())
	}
}

func (s *demoPrinter) printConclusion(passed bool) {
	s.printLine("")
	if passed {
		s.printLine("All checks passed.")
		s.printLine("")
		s.printLine("To build a cluster of your own, you need three virtual machines:")
		s.printLine("  run make packages (deb and rpm), then follow docs/tutorials/quick-start.md")
		s.printLine("To migrate from Pacemaker, Heartbeat or keepalived: docs/how-to/migrate.md")
		s.printLine("To cause your own failures in this simulated cluster: docs/reference/lab.md")
		return
	}
	s.printLine("Some checks failed. See the lines marked FAILED and the observers' report.")
}
