package config

import (
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
)

// FileType identifies one of picket's configuration files.
type FileType string

// The types of configuration file.
const (
	ClusterFile   FileType = "cluster"
	NodeFile      FileType = "node"
	BootstrapFile FileType = "bootstrap"
)

// FileTypes lists all types of configuration file.
var FileTypes = []FileType{ClusterFile, NodeFile, BootstrapFile}

// distinctiveKeyPattern matches a key that only one type of file has. It does not depend on the indentation,
// because the file may be invalid, or written as JSON.
var distinctiveKeyPattern = lazyregexp.New(`(?m)^(?:[^#\n]*?[\s{,])??["']?(nodes|groups|cluster_id|seeds|secret_file)["']?\s*:`)

// DetectFileType returns the type of a configuration file, judging by its keys. The default is [ClusterFile].
func DetectFileType(data []byte) FileType {
	text := plaintext.Decode(data)
	t := ClusterFile
	if !strings.Contains(text, "cluster_id") && !strings.Contains(text, "seeds") && !strings.Contains(text, "secret_file") {
		return t
	}
	for _, m := range distinctiveKeyPattern.FindAllStringSubmatch(text, -1) {
		switch m[1] {
		case "nodes", "groups": // The other words can also be the names of parameters or groups in such a file.
			return ClusterFile
		case "cluster_id":
			t = NodeFile
		default:
			t = BootstrapFile
		}
	}
	return t
}
