package main

import (
	"debug/buildinfo"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A component is a module that is linked into the program, or Go itself.
type component struct {
	name     string // includes the version
	licenses []string
	files    []notice
}

// A notice is a file of a component that must be included with every copy of the program.
type notice struct{ path, text string }

// linkedComponents reads the notices of the program's own module, of Go, and of each module in the program's
// build information.
func linkedComponents(program string) ([]component, error) {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return nil, err
	}
	// The build information lists only modules, but a package may have its own license.
	list := exec.Command("go", "list", "-deps", "-f",
		"{{if .Module}}{{.Module.Path}}\t{{.Module.Dir}}\t{{.Dir}}{{end}}", info.Path)
	list.Env, list.Stderr = os.Environ(), os.Stderr
	for _, s := range info.Settings {
		if s.Key == "GOOS" || s.Key == "GOARCH" || s.Key == "CGO_ENABLED" {
			list.Env = append(list.Env, s.Key+"="+s.Value)
		}
	}
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", info.Path, err)
	}
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOROOT: %w", err)
	}
	roots, packages := map[string]string{"go": strings.TrimSpace(string(goroot))}, map[string][]string{}
	for line := range strings.Lines(string(out)) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		roots[f[0]], packages[f[0]] = f[1], append(packages[f[0]], f[2])
	}
	// Distributions move Go's license out of GOROOT. The Go project's modules contain the same files.
	if _, err := os.Stat(filepath.Join(roots["go"], "LICENSE")); err != nil {
		roots["go"] = roots["golang.org/x/sys"]
	}

	modules := [][2]string{{info.Main.Path, info.Main.Path}, {"go", "Go, its runtime and standard library, " + info.GoVersion}}
	for _, m := range info.Deps {
		modules = append(modules, [2]string{m.Path, m.Path + " " + m.Version})
	}
	var components []component
	for _, m := range modules {
		path, name := m[0], m[1]
		if roots[path] == "" {
			return nil, fmt.Errorf("cannot find the source of %s: build the program from this tree, with a Go installation that includes its LICENSE file", name)
		}
		p, err := readComponent(name, roots[path], packages[path])
		if err != nil {
			return nil, err
		}
		components = append(components, p)
	}
	return components, nil
}

var (
	licenseFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying)(-\w+)?(\.md|\.txt)?$`)
	noticeFile  = regexp.MustCompile(`(?i)^(notice|patents|copyright)(\.md|\.txt)?$`)
)

// readComponent collects the notices in the root of a module and in every directory between the root and the
// given packages. It returns an error if the root has no license, or if a license is not recognized.
func readComponent(name, root string, packages []string) (component, error) {
	dirs := map[string]bool{root: true}
	for _, dir := range packages {
		for ; len(dir) > len(root); dir = filepath.Dir(dir) {
			dirs[dir] = true
		}
	}
	p := component{name: name}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return p, err
		}
		for _, e := range entries {
			isLicense := licenseFile.MatchString(e.Name())
			if e.IsDir() || !isLicense && !noticeFile.MatchString(e.Name()) {
				continue
			}
			path := filepath.Join(dir, e.Name())
			text, err := os.ReadFile(path)
			if err != nil {
				return p, err
			}
			p.files = append(p.files, notice{path[len(root)+1:], strings.ReplaceAll(string(text), "\r\n", "\n")})
			if !isLicense {
				continue
			}
			license := identifyLicense(string(text))
			if license == "" {
				return p, fmt.Errorf("%s has an unrecognized license: review %s, then add the license to packaging/notices or remove the dependency", name, path)
			}
			if !slices.Contains(p.licenses, license) {
				p.licenses = append(p.licenses, license)
			}
		}
		if len(p.licenses) == 0 { // The root is sorted first, so this checks the root.
			return p, fmt.Errorf("%s has no license file in %s, so it cannot be redistributed; remove the dependency", name, root)
		}
	}
	return p, nil
}

// allowedLicenses lists the licenses under which picket's components may be redistributed. Each is recognized
// by a phrase that does not occur in the licenses after it.
var allowedLicenses = []struct{ spdx, words string }{
	{"MPL-2.0", "mozilla public license, version 2.0"},
	{"Apache-2.0", "terms and conditions for use, reproduction, and distribution"},
	{"MIT", "permission is hereby granted, free of charge, to any person obtaining a copy"},
	{"ISC", "distribute this software for any purpose with or without fee is hereby granted"},
	{"BSD-3-Clause", "to endorse or promote products derived from this software"},
	{"BSD-2-Clause", "redistributions in binary form must reproduce the above copyright"},
}

var whitespace = regexp.MustCompile(`(\s|//)+`)

// identifyLicense returns the SPDX identifier of a license text, or "" if it is not one of allowedLicenses.
func identifyLicense(text string) string {
	text = strings.ToLower(whitespace.ReplaceAllString(text, " "))
	for _, k := range allowedLicenses {
		if strings.Contains(text, k.words) {
			return k.spdx
		}
	}
	return ""
}

// spdxExpression returns the distinct licenses of the components, joined with AND.
func spdxExpression(components []component) string {
	var all []string
	for _, p := range components {
		all = append(all, p.licenses...)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " AND ")
}

const preface = `picket, from https://github.com/picket-ha/picket

Copyright 2026 The picket authors

picket is statically linked. These are the license notices of its components.
The source of each component is the Go module with the given path and version;
"go mod download PATH@VERSION" downloads it.
`

// formatNotices returns the notices of all components as one file, after passing each text through shorten. A
// text that several components share is included only once.
func formatNotices(components []component, shorten func(string) string) string {
	var b strings.Builder
	b.WriteString(preface)
	first := map[string]string{}
	for _, p := range components {
		fmt.Fprintf(&b, "\n%s\n%s\nLicense: %s\n", strings.Repeat("=", 78), p.name, strings.Join(p.licenses, " AND "))
		for _, f := range p.files {
			if where, ok := first[f.text]; ok {
				fmt.Fprintf(&b, "\n--- %s: the same as %s\n", f.path, where)
				continue
			}
			first[f.text] = f.path + " of " + p.name
			fmt.Fprintf(&b, "\n--- %s\n\n%s\n", f.path, strings.Trim(shorten(f.text), "\n"))
		}
	}
	return b.String()
}

// commonLicenses matches the license texts that every Debian system has, and that a copyright file refers to
// instead of including them (Debian Policy 12.5). The text before and after a match is kept, because it names
// the copyright holders.
var commonLicenses = map[string]*regexp.Regexp{
	"Apache-2.0": regexp.MustCompile(`(?s)[ \t]*Apache License[\s=]+_?Version 2\.0, January 2004.*additional\s+liability\.([\s_]*END OF TERMS AND CONDITIONS_?)?`),
	"MPL-2.0":    regexp.MustCompile(`(?s)Mozilla Public License, version 2\.0\s+1\. Definitions.*Mozilla\s+Public\s+License,\s+v\.\s+2\.0\.`),
}

// blankAppendix matches the instructions at the end of the Apache license, if no copyright holder has been
// filled in.
var blankAppendix = regexp.MustCompile(`(?s)[\s#]*APPENDIX: How to apply.*Copyright [\[{]yyyy[\]}] [\[{]name of copyright owner[\]}].*limitations under the License\.`)

// replaceCommonLicensesWithRefs replaces each of commonLicenses in text with a reference to Debian's copy, and removes
// blankAppendix.
func replaceCommonLicensesWithRefs(text string) string {
	for name, license := range commonLicenses {
		text = license.ReplaceAllLiteralString(text, "On Debian systems the text of the licence is in\n/usr/share/common-licenses/"+name+".")
	}
	return blankAppendix.ReplaceAllLiteralString(text, "")
}
