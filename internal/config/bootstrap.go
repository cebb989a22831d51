package config

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
)

// DefaultBootstrapPath is the bootstrap configuration that picket-bootstrap.service reads.
const DefaultBootstrapPath = "/etc/picket/bootstrap.yaml"

// MaxSeeds is the maximum number of seeds in a bootstrap configuration.
const MaxSeeds = state.MaxNodes

// Bootstrap is the bootstrap configuration, from which "picket bootstrap" forms or joins a cluster.
type Bootstrap struct {
	Cluster string
	// Seeds holds one address of each founding machine, in ascending order.
	Seeds []netip.Addr
	// SecretFile is the absolute path of the file that holds the bootstrap secret.
	SecretFile string
	// Configuration is the absolute path of the first cluster configuration, or "" if there is none.
	Configuration string
	Name          string         // "" selects the host name
	Role          string         // RoleMember (the default), RoleWitness or RoleReplica
	Links         []Link         // if empty, the interface that has the seed address is used
	Port          int            // defaults to DefaultPort
	Watchdog      string         // as in Node; defaults to WatchdogAuto
	Health        netip.AddrPort // as in Node
	// Witness is the address of the witness store as written, or "" if there is none.
	Witness string
	// Omitted lists the keys among "name", "role", "port" and "watchdog" that the file does not have. On a machine
	// that is already a node, their defaults are not compared with the node's settings.
	Omitted []string
}

// BootstrapOptions are the options of "picket bootstrap".
type BootstrapOptions struct {
	Paths
	// Bootstrap is complete: Name is set, and Witness has the form that the Raft log records.
	Bootstrap
	// DryRun only reports what would be done. It writes no file and starts nothing.
	DryRun bool
	// Report is called with a line for the operator for each step, and for each reason to wait.
	Report func(text string)
	// CheckConfiguration validates the cluster configuration. SavePasswords also saves its passwords on this
	// machine. ApplyConfiguration applies it unless the cluster has ever had a configuration, and returns the new
	// revision, or 0 if it changed nothing. None of them is called if Configuration is "".
	CheckConfiguration func() error
	SavePasswords      func() error
	ApplyConfiguration func(context.Context) (revision uint64, err error)
}

// BootstrapResult describes what "picket bootstrap" did, or would do in a dry run. It is also meaningful after an
// error.
type BootstrapResult struct {
	Changed   bool   `json:"changed"`
	Cluster   string `json:"cluster"`
	ClusterID string `json:"cluster_id,omitempty"`
	Node      string `json:"node"`
	// Founded and Joined tell how this run made the machine a node, and Applied whether it applied the cluster
	// configuration. All three are false in a dry run.
	Founded bool `json:"founded"`
	Joined  bool `json:"joined"`
	Applied bool `json:"applied"`
	// Revision is the revision of the active cluster configuration, or 0 if there is none.
	Revision uint64 `json:"revision"`
	// Pending lists what remains to be done or waited for, after a dry run or a timeout.
	Pending []string `json:"pending,omitempty"`
}

const secretBelongsInFile = "save the secret in a file that only root can read, and name that file in 'secret_file'"

var bootstrapKeyAdvice = keySet{
	hints: map[string]string{
		"secret":           secretBelongsInFile,
		"token":            secretBelongsInFile,
		"bootstrap_expect": "remove it; picket waits for every address in 'seeds'",
	},
}

// bootstrapFileExamples holds the advice on what to write for a key that is missing or invalid.
var bootstrapFileExamples = map[string]string{
	"cluster":       "the cluster's name, such as prod",
	"seeds":         "one address of each founding machine, such as [192.168.60.11, 192.168.60.12, 192.168.60.13]",
	"secret_file":   "an absolute path, such as /etc/picket/bootstrap.secret",
	"configuration": "an absolute path, such as /etc/picket/cluster.yaml",
	"witness":       "the address of a witness store, such as nfs:filer:/export/picket",
}

// ParseBootstrap parses a bootstrap configuration. name identifies the file in messages. checkWitness validates
// the value of the key "witness", whose syntax belongs to the witness stores; it may be nil. If the file is
// invalid, the error is an [*Errors] with all findings.
func ParseBootstrap(name string, data []byte, checkWitness func(address string) error) (Bootstrap, error) {
	b, d := readBootstrap(name, data, checkWitness)
	if len(d.errs) > 0 {
		return Bootstrap{}, d.err()
	}
	return b, nil
}

// readBootstrap parses a bootstrap configuration and returns it together with the document, which holds any
// errors.
func readBootstrap(name string, data []byte, checkWitness func(string) error) (Bootstrap, *document) {
	const subject = "the bootstrap configuration"
	d := &document{file: name, isNodeFile: true, isBootstrapFile: true, vocabulary: allKeys}
	_, root := d.parse(data, MaxNodeFile)
	if len(d.errs) > 0 {
		return Bootstrap{}, d
	}
	r := machineReader{document: d, Node: defaultNode, checkWitness: checkWitness}
	fields := d.knownFields(d.readMapping(root, subject, "keys such as 'cluster: prod'"), subject, bootstrapKeyAdvice.with(bootstrapFileKeys.Names()))
	readKeys(d, bootstrapFileKeys, "", fields, &r)
	b, n, seen := r.bootstrap, r.Node, fieldsByName(fields)
	d.checkHealthPort(n, seen["health"])
	for _, need := range []string{"cluster", "seeds", "secret_file"} {
		if seen[need].key == nil && len(d.errs) == 0 {
			d.failAt(1, 1, "add it, with "+bootstrapFileExamples[need], "%s has no key '%s'", subject, need)
		}
	}
	b.Omitted = slices.DeleteFunc([]string{"name", "role", "port", "watchdog"}, func(key string) bool { return seen[key].key != nil })
	b.Cluster, b.Name, b.Role, b.Links, b.Port, b.Watchdog = n.Cluster, n.Name, n.Role, n.Links, n.Port, n.Watchdog
	b.Health = n.Health
	return b, d
}

func (r *machineReader) readWitness(f field) {
	address, ok := r.readText(f, f.name, bootstrapFileExamples[f.name])
	r.bootstrap.Witness = address
	if ok && r.checkWitness != nil {
		if err := r.checkWitness(address); err != nil {
			r.fail(f.val, "", "%s", err)
		}
	}
}

// readBootstrapPath reads an absolute path. Its error does not quote the value, which may be the secret itself.
func (d *document) readBootstrapPath(f field) string {
	s, ok := d.readText(f, f.name, bootstrapFileExamples[f.name])
	if ok && !filepath.IsAbs(s) {
		d.fail(f.val, "write "+bootstrapFileExamples[f.name], "%s must be the absolute path of a file", f.name)
	}
	return s
}

// readSeeds reads the key "seeds", and returns its addresses in ascending order.
func (d *document) readSeeds(f field) []netip.Addr {
	example := bootstrapFileExamples["seeds"]
	errsBefore := len(d.errs)
	items := d.readList(f.val, "seeds", example)
	switch {
	case len(items) == 0 && len(d.errs) == errsBefore:
		d.fail(f.key, "write "+example, "seeds is empty")
	case len(items) > MaxSeeds:
		d.fail(f.key, "keep one address of each machine", "seeds has %d addresses, but the maximum is %d", len(items), MaxSeeds)
		return nil
	}
	var out []netip.Addr
	for _, item := range items {
		s, ok := scalarText(item)
		if !ok {
			d.fail(item, "write an address such as 192.168.60.11", "a seed must be an IP address, not %s", describeValue(item))
			continue
		}
		a, err := netip.ParseAddr(clusterfile.NormalizeAddr(s))
		a = a.Unmap()
		switch withPort, portErr := netip.ParseAddrPort(s); {
		case portErr == nil:
			d.fail(item, fmt.Sprintf("write %s, and set the port of all seeds with 'port: %d'", withPort.Addr(), withPort.Port()), "the seed '%s' has a port", clip(s))
		case err != nil && strings.ContainsAny(s, ", "):
			d.fail(item, "write "+example, "'%s' is not one IP address", clip(s))
		case err != nil:
			d.fail(item, clusterfile.SuggestAddrFix(s, "write an address such as 192.168.60.11; host names are not resolved"), "'%s' is not an IP address", clip(s))
		case CheckPeerAddr(a) != nil:
			d.fail(item, "write an address such as 192.168.60.11", "%s", CheckPeerAddr(a))
		case slices.Contains(out, a):
			d.fail(item, "list each machine once", "the seed %s appears twice", a)
		default:
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}
