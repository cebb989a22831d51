package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/importer/heartbeat"
)

func (r *runner) importHeartbeatCommand() *cobra.Command {
	var o heartbeat.Options
	c := &cobra.Command{
		Use:   "heartbeat DIR",
		Short: "Convert a Heartbeat configuration (ha.cf, haresources and authkeys)",
		Long: `Converts the configuration of a Linux-HA Heartbeat cluster. The command reads ha.cf, haresources
and authkeys from DIR (usually /etc/ha.d, or a copy of it) and prints a cluster configuration on
stdout. On stderr it reports every setting that it approximated or dropped, what was unsafe, and
the migration steps. It changes nothing, needs no running daemon, and does not print keys or
passwords.

Heartbeat looked up the prefix length and the interface of a virtual IP in the routing table if
haresources did not specify them. Use --bits and --interface to set them for all such addresses.

Exit codes:
  0  The cluster configuration can be applied.
  1  It lacks something that Heartbeat did, or a value that the files do not specify.
  2  The files cannot be read.
  4  Pacemaker manages the cluster. Use 'picket import pacemaker'.
  6  It does not manage some replicated data, so Heartbeat must keep running.`,
		Example: "  picket import heartbeat /etc/ha.d > cluster.yaml",
		Args:    exactArgs("DIR"),
		RunE: wrapRunErrors(func(_ *cobra.Command, args []string) error {
			if err := checkImportFlags(o.Cluster, o.Interface, o.Bits); err != nil {
				return err
			}
			return r.convertHeartbeat(args[0], o)
		}),
	}
	c.Flags().SortFlags = false
	c.Flags().StringVar(&o.Cluster, "cluster", "", "cluster `NAME` (default: the name in ha.cf, or picket)")
	c.Flags().StringVar(&o.Interface, "interface", "", "network interface (`NIC`) for virtual IPs that do not specify one")
	c.Flags().IntVar(&o.Bits, "bits", 0, "prefix `LENGTH`, such as 24, for IPv4 virtual IPs that do not specify one")
	return c
}

func (r *runner) convertHeartbeat(dir string, o heartbeat.Options) error {
	files, err := readHeartbeatFiles(dir)
	if err != nil {
		return err
	}
	res, err := heartbeat.Import(files, o)
	var pacemaker heartbeat.PacemakerError
	switch {
	case errors.As(err, &pacemaker):
		return control.Refused("", err.Error(), "")
	case err != nil:
		return r.printImportError(err)
	}
	return r.printImportResult(res)
}

// maxScripts is the maximum number of files in resource.d that the import examines, and maxScriptSize is the
// size limit for each, in bytes.
const maxScripts, maxScriptSize = 500, 1 << 17

// findFileNameVariant returns the name under which a file exists in dir. Copying may have changed its case, or Notepad
// may have appended ".txt". It returns name if there is no match.
func findFileNameVariant(dir, name string) string {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if n := strings.ToLower(e.Name()); n == name || n == name+".txt" {
			return e.Name()
		}
	}
	return name
}

// readHeartbeatFiles reads the Heartbeat configuration files in dir. The contents of a missing file are nil.
func readHeartbeatFiles(dir string) (heartbeat.Files, error) {
	var f heartbeat.Files
	if fi, err := os.Stat(dir); err != nil || !fi.IsDir() {
		return f, control.Usage("%s is not a readable directory; specify the directory that contains ha.cf", dir)
	}
	read := func(name string) (text []byte, exposed bool, err error) {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			path = filepath.Join(dir, findFileNameVariant(dir, name))
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil, false, nil
		}
		text, mode, err := readRegularFile(path, heartbeat.MaxFile+1, "run the command as root, or import a readable copy")
		return text, mode.Perm()&0o077 != 0, err
	}
	var err error
	if f.HACF, f.OpenCF, err = read("ha.cf"); err != nil {
		return f, err
	}
	if f.Resources, _, err = read("haresources"); err != nil {
		return f, err
	}
	if f.Authkeys, f.OpenKeys, err = read("authkeys"); err != nil {
		return f, err
	}
	scripts, err := os.ReadDir(filepath.Join(dir, "resource.d"))
	if err == nil {
		f.Scripts = map[string][]byte{}
	}
	for _, e := range scripts[:min(len(scripts), maxScripts)] {
		f.Scripts[e.Name()] = nil // Record that the script exists even if it cannot be read.
		if fi, err := e.Info(); err == nil && fi.Size() <= maxScriptSize {
			f.Scripts[e.Name()], _, _ = read(filepath.Join("resource.d", e.Name()))
		}
	}
	return f, nil
}
