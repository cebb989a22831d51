package config

import (
	"strings"

	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources/kind"
)

// JSONSchema returns the JSON Schema (draft-07) of a type of file, or nil if the type is not one of [FileTypes].
// The schema accepts every valid file. It cannot express the rules that relate one value to another, so a file
// that passes it can still be invalid.
func JSONSchema(t FileType) []byte {
	if root := buildJSONSchema(t); root != nil {
		return root.Encode()
	}
	return nil
}

func buildJSONSchema(t FileType) *schema.Schema {
	switch t {
	case ClusterFile:
		return topKeys.Specs().Schema().Described("The nodes, fence devices and resource groups of a picket cluster. Check it with " +
			"'picket config validate', and apply it with 'picket apply'. See docs/reference/cluster-configuration.md.")
	case NodeFile:
		return nodeFileKeys.Specs().Schema().Described("The local settings of one picket node, normally in " + DefaultConfigPath +
			". Run 'picket reload' after a change. See docs/reference/node-configuration.md.")
	case BootstrapFile:
		return bootstrapFileKeys.Specs().Schema().Described("The settings with which 'picket bootstrap' forms or joins a cluster, " +
			"normally in " + DefaultBootstrapPath + ".")
	}
	return nil
}

// entrySchema returns the schema of a list entry that has the keys of one kind and the common keys. The first key of a
// kind selects it.
func entrySchema(noun string, common clusterfile.Specs, kinds ...clusterfile.Specs) *schema.Schema {
	shared, types := common.Schema().Properties, schema.Properties{}
	for _, own := range kinds {
		mapping := own.Schema()
		for name, s := range shared {
			mapping.Properties[name] = s.Named(noun + "-key-" + name)
		}
		types[own[0].Name] = mapping
	}
	return schema.TypedEntry(noun, types)
}

// keysOfKinds returns the keys of each kind of resource or check.
func keysOfKinds(list []kind.Kind) (keys []clusterfile.Specs) {
	for _, k := range list {
		keys = append(keys, k.Keys)
	}
	return keys
}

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
