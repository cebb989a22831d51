package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/convert/heartbeat"
)

func (r *runner) importHeartbeat() *cobra.Command {
	var o heartbeat.Options
	c := &cobra.Command{
		Use:   "heartbeat DIR",
		Short: "Make a cluster file of Heartbeat's ha.cf, haresources and authkeys",
		Long: `Reads ha.cf, haresources and authkeys of a Linux-HA Heartbeat cluster from DIR (usually
/etc/ha.d, or a copy of it) and prints a cluster file on stdout. On stderr it says what was
unsafe there, what is left to do, and what became of every directive. Nothing is changed, no
daemon is needed, and neither keys nor passwords are shown.

haresources need not say the network and the NIC of an address: Heartbeat took them from the
routing table. Say them for all such addresses with --bits and --interface.

Exit codes: 0 the cluster file can be applied, 1 it lacks something that Heartbeat did or that
the files do not say, 2 the files cannot be read, 4 the cluster is run by Pacemaker, 6 it leaves
out replicated data, so that Heartbeat has to go on.`,
		Example: "  picket import heartbeat /etc/ha.d > cluster.yaml",
		Args:    exactly("DIR"),
		RunE: runE(func(_ *cobra.Command, args []string) error {
			if err := checkImportFlags(o.Cluster, o.Interface, o.Bits); err != nil {
				return err
			}
			return r.heartbeat(args[0], o)
		}),
	}
	c.Flags().SortFlags = false
	c.Flags().StringVar(&o.Cluster, "cluster", "", "the cluster's `NAME` (default: that of ha.cf, or picket)")
	c.Flags().StringVar(&o.Interface, "interface", "", "the `NIC` of service addresses that name none")
	c.Flags().IntVar(&o.Bits, "bits", 0, "the prefix `LENGTH` of IPv4 service addresses that name none, such as 24")
	return c
}

func (r *runner) heartbeat(dir string, o heartbeat.Options) error {
	files, err := readHeartbeat(dir)
	if err != nil {
		return err
	}
	res, err := heartbeat.Import(files, o)
	var pacemaker heartbeat.PacemakerError
	switch {
	case errors.As(err, &pacemaker):
		return control.Refused("", err.Error(), "")
	case err != nil:
		return r.importError(err)
	}
	return r.showImport(res)
}

// maxScripts is how many files of resource.d are looked at, and maxScript how long one may be, in bytes.
const maxScripts, maxScript = 500, 1 << 17

// actualName is the name that a file got on the way: in other letters, or with the .txt that Notepad adds.
func actualName(dir, name string) string {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if n := strings.ToLower(e.Name()); n == name || n == name+".txt" {
			return e.Name()
		}
	}
	return name
}

// readHeartbeat reads the files of a directory; one that is not there stays nil.
func readHeartbeat(dir string) (heartbeat.Files, error) {
	var f heartbeat.Files
	if fi, err := os.Stat(dir); err != nil || !fi.IsDir() {
		return f, control.Usage("%s is not a directory that can be read: give the one that holds ha.cf", dir)
	}
	read := func(name string) (text []byte, open bool, err error) {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			path = filepath.Join(dir, actualName(dir, name))
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil, false, nil
		}
		text, mode, err := readPlain(path, heartbeat.MaxFile+1, "run it as root, or give a copy that you may read")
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
		f.Scripts[e.Name()] = nil // what cannot be read is there all the same
		if fi, err := e.Info(); err == nil && fi.Size() <= maxScript {
			f.Scripts[e.Name()], _, _ = read(filepath.Join("resource.d", e.Name()))
		}
	}
	return f, nil
}
