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

// demoWidth is the width of the demonstration's text, in columns.
const demoWidth = 80

// show tells the demonstration, as plain ASCII of at most demoWidth columns.
type show struct {
	w    io.Writer
	part string // what the newest line belongs to
}

func (s *show) raw(text string) { fmt.Fprint(s.w, ascii(text)) }

func (s *show) line(text string) { fmt.Fprintln(s.w, strings.TrimRight(ascii(text), " ")) }

// para prints text wrapped, its first line behind head, the others indented as far.
func (s *show) para(head, text string) {
	indent := strings.Repeat(" ", len(head))
	cur := ""
	for _, word := range strings.Fields(text) {
		if cur != "" && len(head)+len(cur)+1+len(word) > demoWidth {
			s.line(head + cur)
			head, cur = indent, ""
		}
		if cur != "" {
			cur += " "
		}
		cur += word
	}
	s.line(head + cur)
}

// ascii replaces what a plain terminal might not show.
func ascii(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || (r >= 32 && r < 127) {
			return r
		}
		return '?'
	}, text)
}

func (s *show) intro() {
	s.line("picket demo: three nodes keep a virtual IP running on exactly one node.")
	s.line("")
	s.para("", `Each node is a real picket daemon with its own network interfaces, running in Linux namespaces on this machine. Each node has a simulated BMC that speaks IPMI 2.0 and really stops and starts the node. A client on the public network polls the virtual IP 200 times a second. Observers that are independent of picket check that two nodes never have the address at the same time (split brain).`)
	s.line("")
	s.raw(`   client .250      observer .251
        |                 |
  ------+-----+-----------+----+--------------+------  192.168.60.0/24 (eth0)
              |                |              |
            node1            node2          node3       VIP: 192.168.60.200
              |                |              |
        ------+----------------+--------------+------  10.10.10.0/24 (eth1)
         BMC .101         BMC .102       BMC .103       10.20.30.0/24 (mgmt0)

`)
	s.line("Creating the cluster:")
}

// ran shows a command that formed the cluster, without its secrets and the longest of its words.
func (s *show) ran(node string, argv []string, out netlab.Output) {
	var words []string
	for i, a := range argv {
		if i > 0 && argv[i-1] == "--token" {
			a = "TOKEN"
		}
		words = append(words, a)
	}
	s.para(fmt.Sprintf("  [%s] ", node), strings.Join(words, " "))
	if out.Code != 0 {
		s.para("          ", out.Stderr)
	}
}

func (s *show) formed(ctx context.Context, c *cluster.Cluster, took time.Duration) {
	s.line(fmt.Sprintf("  The cluster was ready in %.1f s. Output of picket status:", took.Seconds()))
	s.line("")
	out, err := c.Ask(ctx, c.Nodes[0], "status")
	if err != nil {
		return // the first scene will say what is wrong
	}
	for _, l := range strings.Split(strings.TrimSpace(out.Stdout), "\n") {
		s.line(l)
	}
}

func (s *show) scene(n int, sc cluster.Scene) {
	s.part = ""
	head := fmt.Sprintf("== %d. %s ", n, sc.Title)
	s.line("")
	s.line(head + strings.Repeat("=", max(0, demoWidth-len(head))))
}

// tell shows a line of a scene as it is played.
func (s *show) tell(kind, text string, since time.Duration) {
	head := ""
	switch kind {
	case cluster.TellDid:
		head = "  action   "
	case cluster.TellAnswer:
		head = "             "
		if text == "" {
			return
		}
	case cluster.TellEvent:
		head = fmt.Sprintf("  %+8.3f s ", since.Seconds())
	case cluster.TellExplain:
		head = "           "
	case cluster.TellClient:
		head = "  client   "
	case cluster.TellCheck:
		head = "  ok       "
	case cluster.TellBroken:
		head = "  FAILED   "
	}
	if kind == cluster.TellEvent && s.part != cluster.TellEvent {
		s.line("  cluster events, with the time since the fault:")
	}
	s.part = kind
	s.para(head, text)
}

func (s *show) verdict(r cluster.Result) {
	if r.OK() {
		s.line(fmt.Sprintf("  result   passed (%d checks)", len(r.Checks)))
		return
	}
	s.line("  result   FAILED")
}

func (s *show) judge(r check.Report, took time.Duration) {
	s.line("")
	s.para("", fmt.Sprintf("Independent observers (an ARP prober, a writer and a lock check on every node, and the power and BMC records) monitored the cluster for %.0f s:", took.Seconds()))
	s.line("  " + r.Summary())
	var b strings.Builder
	if !r.OK() && r.Write(&b) == nil {
		s.raw(b.String())
	}
}

func (s *show) end(held bool) {
	s.line("")
	if held {
		s.line("All checks passed.")
		s.line("")
		s.line("To build a cluster of your own, you need three virtual machines:")
		s.line("  run make packages (deb and rpm), then follow docs/tutorials/quick-start.md")
		s.line("To migrate from Pacemaker, Heartbeat or keepalived: docs/how-to/migrate.md")
		s.line("To cause your own failures in this simulated cluster: docs/reference/lab.md")
		return
	}
	s.line("Some checks failed. See the lines marked FAILED and the observers' report.")
}
