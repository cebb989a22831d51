package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/importer/keepalived"
)

func (r *runner) importKeepalivedCommand() *cobra.Command {
	var o keepalived.Options
	c := &cobra.Command{
		Use:   "keepalived FILE...",
		Short: "Convert the keepalived.conf files of all nodes",
		Long: `Converts the configuration of a keepalived cluster. Copy the keepalived.conf of every node to one
machine and list the copies as arguments. The command prints a cluster configuration on stdout. On
stderr it reports every setting that it approximated or dropped, what was unsafe, and the migration
steps. It changes nothing and needs no running daemon. A command with a recognized password is
replaced by a reference to a file, which the report asks you to create.

Nodes are named after their directories or files, unless you write NODE=FILE. Included files and
scripts are read from the directory of FILE, which should have the layout of /etc/keepalived. If
you list only one file, the other nodes are guessed, unless the file names them in '@NODE' lines.

Exit codes:
  0  The cluster configuration can be applied.
  1  It lacks something that keepalived did, or a value that the files do not specify.
  2  The files cannot be read.`,
		Example: "  picket import keepalived node1/keepalived.conf node2/keepalived.conf > cluster.yaml\n" +
			"  picket import keepalived lb1=/tmp/a.conf lb2=/tmp/b.conf > cluster.yaml",
		Args: func(cmd *cobra.Command, args []string) error {
			return exactArgs("FILE")(cmd, args[:min(len(args), 1)])
		},
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault // The command accepts one file per node.
		},
		RunE: wrapRunErrors(func(_ *cobra.Command, args []string) error {
			if err := checkImportFlags(o.Cluster, o.Interface, 0); err != nil {
				return err
			}
			return r.convertKeepalived(args, o)
		}),
	}
	c.Flags().StringVar(&o.Cluster, "cluster", "", "cluster `NAME` (default: picket)")
	c.Flags().StringVar(&o.Interface, "interface", "", "network interface (`NIC`) for virtual IPs that do not specify one")
	return c
}

func (r *runner) convertKeepalived(args []string, o keepalived.Options) error {
	var sources []keepalived.Source
	for _, a := range args {
		s, err := readKeepalivedSource(a)
		if err != nil {
			return err
		}
		sources = append(sources, s)
	}
	if host, err := os.Hostname(); err == nil && filepath.Dir(sources[0].Path) == "/etc/keepalived" {
		o.Host = host // The first file is this machine's own configuration.
	}
	res, err := keepalived.Import(sources, o)
	if err != nil {
		return r.printImportError(err)
	}
	return r.printImportResult(res)
}

// maxReferencedFiles is the maximum number of included files and scripts that are read for one keepalived.conf,
// and maxReferencedFileSize is the size limit for each, in bytes.
const maxReferencedFiles, maxReferencedFileSize = 200, 1 << 17

// readKeepalivedSource reads the file named by an argument of the form [NODE=]FILE, and the files and scripts
// that it refers to, provided that they are in or below its directory. It does not follow symbolic links that
// lead out of that directory.
func readKeepalivedSource(arg string) (keepalived.Source, error) {
	s := keepalived.Source{Path: arg, Beside: map[string][]byte{}}
	if _, err := os.Stat(arg); err != nil {
		if node, file, ok := strings.Cut(arg, "="); ok && !strings.Contains(node, "/") {
			s.Node, s.Path = node, file
		}
	}
	if fi, err := os.Stat(s.Path); err == nil && fi.IsDir() {
		s.Path = filepath.Join(s.Path, "keepalived.conf")
	}
	root, err := os.OpenRoot(filepath.Dir(s.Path))
	if err != nil {
		return s, control.Usage("%v; specify the keepalived.conf of a node", err)
	}
	defer root.Close()
	const fix = "specify a node's keepalived.conf; if it is not readable, run the command as root or import a copy"
	if s.Text, _, err = readRegularFile(s.Path, keepalived.MaxFile+1, fix); err != nil {
		return s, err
	}
	return s, readReferencedFiles(root, s)
}

// readReferencedFiles adds to s.Beside the files in root that s.Text refers to, directly or through other
// files.
func readReferencedFiles(root *os.Root, s keepalived.Source) error {
	for todo := [][]byte{s.Text}; len(todo) > 0; todo = todo[1:] {
		for _, pattern := range keepalived.ReferencedFiles(todo[0]) {
			names, err := fs.Glob(root.FS(), pattern)
			if errors.Is(err, fs.ErrPermission) {
				return control.Usage("%v; run the command as root, or import a readable copy", err)
			}
			slices.Sort(names)
			for _, name := range names {
				if _, had := s.Beside[name]; had || len(s.Beside) >= maxReferencedFiles {
					continue
				}
				fi, err := root.Stat(name)
				if err != nil || !fi.Mode().IsRegular() || fi.Size() > maxReferencedFileSize {
					continue
				}
				if text, err := root.ReadFile(name); err == nil {
					s.Beside[name] = text
					todo = append(todo, text)
				}
			}
		}
	}
	return nil
}
