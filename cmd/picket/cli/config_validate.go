package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) configValidateCommand() *cobra.Command {
	var typeName string
	c := &cobra.Command{
		Use:   "validate FILE",
		Short: "Validate a configuration file locally, without a daemon",
		Long: `Validates a cluster configuration, a node.yaml or a bootstrap.yaml ('-' for stdin). The type of
the file is recognized by its keys, unless you use --type. The command checks only the file.
To check a cluster configuration against the nodes as well, use "picket apply --dry-run".

Exit codes: 0 the file is valid, 2 it is invalid or cannot be read.`,
		Example: "  picket config validate cluster.yaml\n  picket config validate /etc/picket/node.yaml",
		Args:    exactArgs("FILE"),
		RunE: wrapRunErrors(func(_ *cobra.Command, args []string) error {
			data, err := r.readConfigFile(args[0])
			if err != nil {
				return err
			}
			fileType := config.DetectFileType(data)
			if typeName != "" {
				if fileType, err = parseFileType(typeName); err != nil {
					return err
				}
			}
			summary, err := r.validateFile(fileType, fileLabel(args[0]), data)
			if err != nil {
				fmt.Fprintln(r.stderr, err)
				return exitCode(control.ExitUsage)
			}
			r.printText(fileLabel(args[0]) + " is valid: " + summary)
			return nil
		}),
	}
	c.Flags().StringVar(&typeName, "type", "", "require the file to be of this `TYPE`: cluster, node or bootstrap")
	_ = c.RegisterFlagCompletionFunc("type", cobra.FixedCompletions(fileTypeNames(), cobra.ShellCompDirectiveNoFileComp)) // The flag exists.
	return c
}

// validateFile parses a configuration file, prints its warnings, and returns a summary of its contents.
func (r *runner) validateFile(fileType config.FileType, name string, data []byte) (summary string, err error) {
	switch fileType {
	case config.NodeFile:
		n, err := config.ParseNode(name, data)
		return fmt.Sprintf("node %s of cluster %s, %s", n.Name, n.Cluster, pluralize(len(n.Links), "link")), err
	case config.BootstrapFile:
		b, err := config.ParseBootstrap(name, data, func(address string) error {
			_, _, err := operate.ParseWitness(address, false)
			return err
		})
		if address, _, _ := operate.ParseWitness(b.Witness, false); err == nil && address == vote.BMC {
			r.warnOnce(name + ": the BMC witness has been tested only with simulated BMCs; test a failover on your hardware before you rely on it")
		}
		return fmt.Sprintf("bootstrap of cluster %s, %s", b.Cluster, pluralize(len(b.Seeds), "seed")), err
	}
	c, err := config.ParseCluster(name, data)
	for _, w := range c.Warnings {
		r.warnOnce(w)
	}
	return fmt.Sprintf("cluster %s, %s, %s, timing %s", c.Config.Cluster,
		pluralize(len(c.Config.Nodes), "node"), pluralize(len(c.Config.Groups), "group"), c.Config.Timing.Profile), err
}

func (r *runner) configSchemaCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "schema cluster|node|bootstrap",
		Short: "Print the JSON Schema of a configuration file, for editors",
		Long: `Prints the JSON Schema (draft-07) of the cluster configuration, node.yaml or bootstrap.yaml.
An editor uses it to complete keys, show their descriptions and mark mistakes. The packages
install the same schemas in /usr/share/picket/schemas. A schema cannot check everything, so
also run "picket config validate". See docs/how-to/editor.md.`,
		Example:   "  picket config schema cluster > picket-cluster.json",
		Args:      exactArgs("TYPE"),
		ValidArgs: fileTypeNames(),
		RunE: wrapRunErrors(func(_ *cobra.Command, args []string) error {
			fileType, err := parseFileType(args[0])
			if err == nil {
				r.printText(string(config.JSONSchema(fileType)))
			}
			return err
		}),
	}
}

func fileTypeNames() (names []string) {
	for _, t := range config.FileTypes {
		names = append(names, string(t))
	}
	return names
}

func parseFileType(name string) (config.FileType, error) {
	if !slices.Contains(fileTypeNames(), name) {
		return "", control.Usage("'%s' is not a type of configuration file: use cluster, node or bootstrap", display.Line(name))
	}
	return config.FileType(name), nil
}
