// Command notices writes the documents that must accompany the binary in a package: the license notices of
// everything that is linked into it, and the changelog of its version. It writes each in the formats of the deb
// and the rpm package, and prints the licenses of the binary as one SPDX expression. packaging/release/packages.sh runs
// it at the root of the repository.
//
//	go run ./packaging/notices -program bin/picket -version 0.2.0 -time 1798243200 -maintainer 'Name <address>' DIR
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

func main() {
	var r release
	program := flag.String("program", "", "path of the binary that is being packaged")
	seconds := flag.Int64("time", 0, "release time, in seconds since 1970")
	flag.StringVar(&r.version, "version", "", "package version")
	flag.StringVar(&r.maintainer, "maintainer", "", "maintainer named in the changelog")
	flag.Parse()
	r.time = time.Unix(*seconds, 0).UTC()
	if err := writeFiles(*program, r, flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "notices: "+err.Error())
		os.Exit(1)
	}
}

// writeFiles writes the notices and changelogs to dir, and prints the SPDX expression.
func writeFiles(program string, r release, dir string) error {
	components, err := linkedComponents(program)
	if err != nil {
		return err
	}
	changelog, err := os.ReadFile("CHANGELOG.md")
	if err != nil {
		return err
	}
	r.changes = extractChanges(string(changelog), r.version)
	rpm, err := r.rpmChangelog()
	if err != nil {
		return err
	}
	for name, text := range map[string]string{
		"copyright":      formatNotices(components, replaceCommonLicensesWithRefs),
		"NOTICES":        formatNotices(components, func(text string) string { return text }),
		"changelog":      r.debianChangelog(),
		"changelog.json": rpm,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	fmt.Println(spdxExpression(components))
	return nil
}

// A release is the only entry in a package's changelog. The dates of earlier versions come from Git tags, which
// not every clone has, so the entry refers to CHANGELOG.md for them.
type release struct {
	version, maintainer string
	time                time.Time
	changes             []string
}

var (
	itemStart = regexp.MustCompile(`\n\n+(\* )?|\n\* `)
	heading   = regexp.MustCompile(`(?m)^### (.*)$`)
	link      = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
)

// extractChanges returns the paragraphs and list items of a version's section in CHANGELOG.md as plain text,
// followed by a reference to the full changelog. A development build gets the section of the upcoming release,
// if it exists yet.
func extractChanges(changelog, version string) (items []string) {
	version, _, _ = strings.Cut(version, "~")
	changelog = strings.NewReplacer("\r\n", "\n", "## "+version+" (unreleased)", "## "+version).Replace(changelog)
	_, section, _ := strings.Cut(changelog, "\n## "+version+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	section = heading.ReplaceAllString(section, "$1:")
	section = link.ReplaceAllString(strings.ReplaceAll(section, "**", ""), "$1")
	for _, item := range itemStart.Split("\n"+section, -1) {
		if words := strings.Fields(item); len(words) > 0 {
			items = append(items, strings.Join(words, " "))
		}
	}
	return append(items, "The changes of all versions are in /usr/share/doc/picket/CHANGELOG.md.")
}

// debianChangelog formats the entry as described in deb-changelog(5).
func (r release) debianChangelog() string {
	var b strings.Builder
	fmt.Fprintf(&b, "picket (%s) unstable; urgency=medium\n\n", r.version)
	for _, item := range r.changes {
		fmt.Fprintf(&b, "  * %s\n", wrap(item, "    "))
	}
	fmt.Fprintf(&b, "\n -- %s  %s\n", r.maintainer, r.time.Format(time.RFC1123Z))
	return b.String()
}

// rpmChangelog formats the entry for nfpm (see github.com/goreleaser/chglog), and adds the rpm release number
// to the version.
func (r release) rpmChangelog() (string, error) {
	var notes []map[string]string
	for _, item := range r.changes {
		notes = append(notes, map[string]string{"note": wrap(item, "  ")})
	}
	b, err := json.Marshal([]map[string]any{{"semver": r.version + "-1", "date": r.time, "packager": r.maintainer, "changes": notes}})
	return string(b), err
}

// wrap breaks text into lines that fit into 80 columns after indent. It adds indent to every line except the
// first.
func wrap(text, indent string) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && len(indent)+len(lines[last])+1+len(word) < 80 {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n"+indent)
}
