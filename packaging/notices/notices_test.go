package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const mit = "Copyright 2020 Somebody\r\n\r\nPermission is hereby granted, free of charge,\r\nto any person obtaining a copy"

func writeModule(t *testing.T, files map[string]string) (root string) {
	root = t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// TestReadComponent checks that notices are collected from the module's root and from the parents of linked
// packages, but not from unused directories.
func TestReadComponent(t *testing.T) {
	root := writeModule(t, map[string]string{"License.md": mit, "NOTICE": "by us", "license.go": "package m", "a/b/b.go": "",
		"a/COPYING":      "Redistributions in binary form must reproduce the above copyright",
		"unused/LICENSE": "GNU GENERAL PUBLIC LICENSE"})
	p, err := readComponent("m v1", root, []string{root + "/a/b"})
	if err != nil {
		t.Fatal(err)
	}
	var paths []string
	for _, f := range p.files {
		paths = append(paths, f.path)
	}
	if got := spdxExpression([]component{p, p}); got != "BSD-2-Clause AND MIT" || !slices.Equal(paths, []string{"License.md", "NOTICE", "a/COPYING"}) {
		t.Errorf("%s: %q", got, paths)
	}
}

// TestMissingOrUnknownLicense checks that a module is rejected if its root has no license or if it has an
// unrecognized one.
func TestMissingOrUnknownLicense(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"m v1 has no license file":         {"NOTICE": "by us", "a/LICENSE": mit},
		"m v1 has an unrecognized license": {"LICENSE": mit, "a/LICENSE": "GNU GENERAL PUBLIC LICENSE"},
	} {
		root := writeModule(t, files)
		if _, err := readComponent("m v1", root, []string{root + "/a"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// TestDebianReferenceKeepsCopyrightHolder checks that the copyright line survives when a license is replaced
// with a reference.
func TestDebianReferenceKeepsCopyrightHolder(t *testing.T) {
	mpl, err := os.ReadFile("../../LICENSE")
	if err != nil {
		t.Fatal(err)
	}
	got := strings.TrimSpace(replaceCommonLicensesWithRefs("Copyright 2020 Somebody\n\n" + string(mpl)))
	if want := "Copyright 2020 Somebody\n\nOn Debian systems the text of the licence is in\n/usr/share/common-licenses/MPL-2.0."; got != want {
		t.Errorf("%.300q", got)
	}
}

// TestExtractChanges checks the changes of releases and development builds, with both kinds of line ending.
func TestExtractChanges(t *testing.T) {
	const changelog = "# Changes\n\n## 1.2.0 (unreleased)\n\n**Before:** read [this](a.md).\n\n* One,\n  and more.\n* Two.\n\n## 1.1.0\n\n### Fixed\n\nOld.\n"
	for version, want := range map[string][]string{
		"1.2.0":                   {"Before: read this.", "One, and more.", "Two."},
		"1.2.0~dev.20260101+gabc": {"Before: read this.", "One, and more.", "Two."},
		"1.1.0":                   {"Fixed:", "Old."},
		"1.3.0~dev.20260101+gabc": {},
	} {
		for _, text := range []string{changelog, strings.ReplaceAll(changelog, "\n", "\r\n")} {
			if got := extractChanges(text, version); !slices.Equal(got[:len(got)-1], want) {
				t.Errorf("%s: %q", version, got)
			}
		}
	}
}
