// Command manual writes the man pages. It generates a page for each command from its help, completes picket(8) with the
// lists of commands and flags, and converts the configuration reference to picket.yaml(5). `make install` runs it at
// the root of the repository.
//
//	go run ./packaging/manual -version 0.1.0 -date 2026-01-31 DIR
package main

import (
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/cli"
)

// configurationPages are the pages of the manual that make up picket.yaml(5), one section each.
var configurationPages = []string{
	"docs/reference/cluster-configuration.md",
	"docs/reference/resources.md",
	"docs/reference/fence-devices.md",
	"docs/reference/alerts.md",
	"docs/reference/node-configuration.md",
}

// An edition holds the version and date that appear in the footer of every page.
type edition struct{ version, date string }

// titleLine returns the .TH request that begins a page, followed by a request for left-aligned text.
func (e edition) titleLine(name string, section int, manual string) string {
	return fmt.Sprintf(
		".TH \"%s\" %d \"%s\" \"picket %s\" \"%s\"\n.ad l\n",
		strings.ToUpper(name),
		section,
		e.date,
		e.version,
		manual,
	)
}

func main() {
	var e edition
	flag.StringVar(&e.version, "version", "", "version to print on the pages")
	flag.StringVar(&e.date, "date", "", "date to print on the pages, such as 2026-01-31")
	flag.Parse()
	if err := writePages(e, flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "manual: "+err.Error())
		os.Exit(1)
	}
}

// writePages writes all pages to the man5 and man8 subdirectories of dir.
func writePages(e edition, dir string) error {
	all, err := generatePages(e)
	if err != nil {
		return err
	}
	for name, page := range all {
		path := filepath.Join(dir, "man"+name[len(name)-1:], name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(removeRedundantParagraphs(page)), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// generatePages returns the text of every page, keyed by file name.
func generatePages(e edition) (map[string]string, error) {
	root := cli.Commands()
	out := map[string]string{}
	for _, c := range availableDescendants(root) {
		out[pageName(c)+".8"] = commandPage(e, c)
	}
	overview, err := os.ReadFile("packaging/picket.8")
	if err != nil {
		return nil, fmt.Errorf("run this command from the root of the repository: %w", err)
	}
	if out["picket.8"], err = overviewPage(e, string(overview), root); err != nil {
		return nil, err
	}
	var body strings.Builder
	for _, name := range configurationPages {
		source, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		body.WriteString(markdownToRoff(path.Dir(name), source))
	}
	out["picket.yaml.5"] = e.titleLine("picket.yaml", 5, "File Formats") +
		".SH NAME\npicket.yaml \\- cluster and node configuration of picket\n" + body.String() +
		".SH SEE ALSO\n.BR picket (8),\n.BR picket\\-apply (8),\n.BR picket\\-config (8)\n"
	return out, nil
}

// availableDescendants returns the commands under c that are available to users, with parents before their
// children.
func availableDescendants(c *cobra.Command) (out []*cobra.Command) {
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			out = append(append(out, sub), availableDescendants(sub)...)
		}
	}
	return out
}

// pageName returns the name of a command's page, such as picket-group-move.
func pageName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }
