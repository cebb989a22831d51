package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) bootstrapSecretCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "secret",
		Short: "Print a new bootstrap secret",
		Long: `Prints 256 random bits in hexadecimal, and changes nothing. Copy the secret to every machine,
into a file that only root can read. While the secret is valid, anyone who has it and can
reach a node can join the cluster, which gives root access to all nodes.`,
		Example: "  picket bootstrap secret > bootstrap.secret",
		Args:    exactArgs(),
		RunE: wrapRunErrors(func(*cobra.Command, []string) error {
			r.printText(secret.Generate())
			return nil
		}),
	}
}

// refuseSecretAsConfiguration returns an error if a file that was given as a configuration holds a bootstrap secret.
// The parser's error would quote it.
func refuseSecretAsConfiguration(file string, text []byte) error {
	if len(text) > secret.MaxFileSize {
		return nil
	}
	if _, err := secret.Parse(string(text)); err != nil {
		return nil
	}
	return control.Usage("%s contains a secret, not a configuration: name the configuration file instead, and pass a bootstrap secret in 'secret_file' or --secret-file", fileLabel(file))
}

func (r *runner) bootstrapInstallCommand() *cobra.Command {
	var file, secretFile string
	var asJSON bool
	var lifetime time.Duration
	c := &cobra.Command{
		Use:   "install [--secret-file FILE]",
		Short: "Let machines join a running cluster with a bootstrap secret",
		Long: `Makes a bootstrap secret valid in this node's cluster for an hour, and revokes the previous
one. Use it to replace the secret, to give one to a cluster that picket init created, or to renew
it after it has expired or after picket ca rotate. A revoked secret cannot be installed again.

The secret does not leave this process. The cluster stores only a public key.`,
		Example: "  picket bootstrap install --secret-file /etc/picket/bootstrap.secret",
		Args:    exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			if secretFile == "" {
				b, _, err := r.readBootstrap(file)
				if err != nil {
					return err
				}
				secretFile = b.SecretFile
			}
			record, warning, err := r.hooks.BootstrapRecord(r.paths, secretFile)
			if err != nil {
				return err
			}
			if warning != "" {
				r.warnOnce(warning)
			}
			a, err := r.sendOperation(cmd, control.Operation{Kind: operate.BootstrapInstall, Text: record, For: lifetime})
			if err != nil {
				return err
			}
			return r.printResult(asJSON, a, display.Printable(a.Text))
		}),
	}
	c.Flags().StringVar(&secretFile, "secret-file", "", "read the secret from `FILE` (default: secret_file of the bootstrap configuration)")
	c.Flags().StringVar(&file, "file", config.DefaultBootstrapPath, "bootstrap configuration `FILE`")
	c.Flags().DurationVar(&lifetime, "for", 0, "keep the secret valid for this `TIME`, during which it gives root access to every node (default: 1h)")
	addJSONFlag(c, &asJSON)
	return c
}
