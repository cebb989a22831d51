package doctest

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"

	"github.com/picket-ha/picket/cmd/picket/cli"
)

// TestPages checks the links in every Markdown file, the pages that any file names by path, and the picket command lines
// in the manual.
func TestPages(t *testing.T) {
	for _, problem := range checkPages(t, os.DirFS("../../..")) {
		t.Error(problem)
	}
}

// TestPagesFindsMistakes checks that checkPages reports each kind of mistake, and nothing in the correct lines.
func TestPagesFindsMistakes(t *testing.T) {
	const dir = "docs/" // separate from the file names, so that TestPages does not look for these pages
	files := fstest.MapFS{
		dir + "a.md": {Data: []byte("# A\n\n## The `x` key\n\n## Twice\n\n## Twice\n\n```\n# Comment\n```\n")},
		dir + "b.md": {Data: []byte("[ok](a.md#the-x-key) [ok](a.md#twice-1) [ok](..) [ok](https://example.org/x) [bad](#none)\n" +
			"[bad](a.md#comment) ![bad](c.png) `picket group\nmove web --to node2` `picket grop stop`\n\n" +
			"    node1# picket node fence node2 --reason 'no --answer' && picket status --nope\n" +
			"    $ picket --socket /x status | grep --count ok\n" +
			"    $ picket group mvoe web\n" +
			"    $ picket events -f \\\n        --sinse 2h\n")},
		"x.go": {Data: []byte(`"see ` + dir + `a.md#twice, ` + dir + `a.md#gone and ` + dir + `d.md; https://example.org/` + dir + `e.md"`)},
	}
	want := []string{"#none", "#comment", "c.png", "grop", "--nope", "mvoe", "--sinse", "#gone", "d.md"}
	got := checkPages(t, files)
	if !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("got:\n%s\nwant one problem for each of %q", strings.Join(got, "\n"), want)
	}
}

// namedPage matches a path into the manual, unless it is part of a URL.
var namedPage = regexp.MustCompile(`(?:^|[^\w/]|\.\./|/doc/picket/)(docs/[\w/-]+\.md(?:#[\w-]+)?)`)

// checkPages returns the mistakes in the documentation of a repository.
func checkPages(t *testing.T, repo fs.FS) (problems []string) {
	t.Helper()
	links := linkChecker{repo: repo, pages: map[string]*page{}}
	commands := newCommandChecker(cli.Commands())
	err := fs.WalkDir(repo, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == ".git" || name == "out" || name == "bin"):
			return fs.SkipDir
		case !d.Type().IsRegular():
			return nil
		}
		report := func(err error) {
			if err != nil {
				problems = append(problems, name+": "+err.Error())
			}
		}
		content, err := fs.ReadFile(repo, name)
		if err != nil {
			return err
		}
		if path.Ext(name) == ".md" {
			page := links.parse(name, content)
			for _, link := range page.links {
				report(links.checkLink(name, link))
			}
			if inManual(name) {
				for _, line := range page.code {
					// The tests of package cli check the first column of the table of removed spellings.
					if name != "CHANGELOG.md" || !strings.Contains(string(content), "\n| `"+line+"` | `picket ") {
						report(commands.check(line))
					}
				}
			}
		}
		if strings.Contains(string(content), "docs/") { // much faster than the regular expression
			for _, m := range namedPage.FindAllSubmatch(content, -1) {
				report(links.checkLink(".", string(m[1])))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return problems
}

// inManual reports whether a Markdown file is written for users, as opposed to a package's design notes or test data.
func inManual(name string) bool {
	return path.Dir(name) == "." || strings.HasPrefix(name, "docs/") || name == "cmd/picket/control/README.md"
}

// A linkChecker resolves links between the files of a repository.
type linkChecker struct {
	repo  fs.FS
	pages map[string]*page
}

// checkLink returns an error if a link in the file named from is broken. External links are not checked.
func (s linkChecker) checkLink(from, link string) error {
	if strings.Contains(link, ":") {
		return nil
	}
	file, anchor, _ := strings.Cut(link, "#")
	target := from
	if file != "" {
		target = path.Join(path.Dir(from), file)
	}
	if _, err := fs.Stat(s.repo, target); err != nil {
		return fmt.Errorf("%s does not exist", target)
	}
	if anchor == "" {
		return nil
	}
	content, err := fs.ReadFile(s.repo, target)
	if err != nil {
		return err
	}
	if !s.parse(target, content).anchors[anchor] {
		return fmt.Errorf("%s has no heading #%s", target, anchor)
	}
	return nil
}

// A page holds the parts of a Markdown file that are checked.
type page struct {
	anchors map[string]bool
	links   []string // the targets of links and images
	code    []string // code spans, and the lines of code blocks
}

// parse returns the page with the given name, and parses each page only once.
func (s linkChecker) parse(name string, source []byte) *page {
	if p := s.pages[name]; p != nil {
		return p
	}
	p := &page{anchors: map[string]bool{}}
	s.pages[name] = p
	doc := goldmark.New(goldmark.WithExtensions(extension.Table)).Parser().Parse(text.NewReader(source))
	_ = ast.Walk(doc, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Heading:
			p.addAnchor(plainText(n, source))
		case *ast.Link:
			p.links = append(p.links, string(n.Destination))
		case *ast.Image:
			p.links = append(p.links, string(n.Destination))
		case *ast.CodeSpan:
			p.code = append(p.code, strings.Join(strings.Fields(plainText(n, source)), " "))
		case *ast.CodeBlock, *ast.FencedCodeBlock:
			joined := continuation.ReplaceAllString(string(n.Lines().Value(source)), " ")
			p.code = append(p.code, strings.Split(joined, "\n")...)
		}
		return ast.WalkContinue, nil
	})
	return p
}

var (
	continuation = regexp.MustCompile(` *\\\n *`)
	punctuation  = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// addAnchor records the anchor that GitHub gives to a heading. Repeated headings are numbered.
func (p *page) addAnchor(heading string) {
	base := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
	anchor := base
	for i := 1; p.anchors[anchor]; i++ {
		anchor = fmt.Sprintf("%s-%d", base, i)
	}
	p.anchors[anchor] = true
}

// plainText returns the text inside a node, without markup.
func plainText(n ast.Node, source []byte) string {
	if t, ok := n.(*ast.Text); ok {
		return string(t.Value(source))
	}
	var b strings.Builder
	for c := n.FirstChild(); c != nil; c = c.NextSibling() {
		b.WriteString(plainText(c, source))
	}
	return b.String()
}
