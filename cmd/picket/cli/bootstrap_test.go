package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
)

// TestSecretGivenAsBootstrapFile confuses --file with --secret-file. A parse error would quote the secret.
func TestSecretGivenAsBootstrapFile(t *testing.T) {
	file, text := filepath.Join(t.TempDir(), "bootstrap.secret"), secret.Generate()
	if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"bootstrap --file", "bootstrap install --file", "apply"} {
		exit, stdout, stderr := runWithoutInput(t, false, append(strings.Fields(command), file, "--json")...)
		if exit != control.ExitUsage || strings.Contains(stdout+stderr, text[:16]) {
			t.Errorf("%s: exit code %d: %s%s", command, exit, stdout, stderr)
		}
	}
}

// TestBootstrapWithOutdatedPasswordFile checks that the first configuration is not applied while a password file
// contradicts it, because fencing would then use another password than the one in the configuration.
func TestBootstrapWithOutdatedPasswordFile(t *testing.T) {
	_, sock := serveFakeDaemon(t, control.StateOK)
	for saved, want := range map[string]int{"corrected": 0, "mistyped": control.ExitRefused} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"bootstrap.yaml":   "cluster: prod\nname: node1\nseeds: [192.0.2.1]\nsecret_file: /secret\nconfiguration: " + filepath.Join(dir, "cluster.yaml"),
			"cluster.yaml":     "cluster: prod\nnodes:\n  node1:\n    fence:\n      - ipmitool: -I lanplus -H bmc -U a -P corrected",
			"node1.ipmi-1.bmc": saved,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		hooks := Hooks{Bootstrap: func(ctx context.Context, o config.BootstrapOptions) (config.BootstrapResult, error) {
			_, err := o.ApplyConfiguration(ctx)
			return config.BootstrapResult{}, err
		}}
		var out bytes.Buffer
		args := []string{"bootstrap", "--file", filepath.Join(dir, "bootstrap.yaml"), "--config", filepath.Join(dir, "node.yaml"), "--socket", sock}
		if exit := Run(t.Context(), args, forbiddenInput{t}, &out, &out, hooks); exit != want {
			t.Errorf("with the %s password in the file: exit code %d, want %d: %s", saved, exit, want, &out)
		}
	}
}
