package config

import (
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v4"
)

const argumentFileExample = "{file: /etc/picket/app.secret}"

// readArguments reads a list of a program's arguments, or a single one without spaces or commas. An element of the form
// {file: PATH} yields its path, and its index is added to fileArgs.
func (d *document) readArguments(n *yaml.Node, subject, example, each string) (args []string, fileArgs []int) {
	items := []*yaml.Node{n}
	if one, ok := scalarText(n); (!ok || strings.ContainsAny(one, " ,")) && !isFileReference(n) {
		items = d.readList(n, subject, example)
	}
	for i, it := range items {
		s, ok := scalarText(it)
		switch {
		case isFileReference(it):
			s, fileArgs = d.readFileReference(it, each), append(fileArgs, i)
		case !ok:
			d.fail(it, "enclose it in quotes", "%s must be a single line of text or {file: PATH}, not %s", each, describeValue(it))
		}
		args = append(args, s)
	}
	return args, fileArgs
}

// isFileReference reports whether n is a mapping whose only key is "file".
func isFileReference(n *yaml.Node) bool {
	keys := mappingKeys(n)
	return len(keys) == 1 && keys[0] == "file"
}

// readFileReference returns the path in {file: PATH}.
func (d *document) readFileReference(n *yaml.Node, subject string) string {
	path, ok := scalarText(mappingPairs(n)[0].Value)
	if !ok || !filepath.IsAbs(path) || filepath.Clean(path) != path || printable(path) != path {
		// The value is not quoted, because it may be the secret that belongs into the file.
		d.fail(n, "write "+argumentFileExample, "the file of %s is not a clean absolute path", subject)
	}
	return path
}
