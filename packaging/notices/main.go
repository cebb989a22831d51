// Command notices writes the documents that must accompany the binary in a package: the license notices of
// everything that is linked into it, and the changelog of its version. It writes each in the formats of the deb
// and the rpm package, and prints the licenses of the binary as one SPDX expression. packaging/release/packages.sh runs
// it at the root of the repository.
//
//	go run ./packaging/notices -program bin/picket -version 0.2.0 -time 1798243200 -maintainer 'Name <address>' DIR
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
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
