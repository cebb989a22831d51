package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestFindFirewallCommandWithBothInstalled(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	write := func(name, text string) error { return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755) }
	for settings, want := range map[string]string{"# comment\nENABLED=yes\n": ufwCommand, "# ENABLED=yes\nENABLED=no\n": firewalldCommand} {
		err := errors.Join(write(firewalldCommand, ""), write(ufwCommand, ""), write("ufw.conf", settings))
		if err != nil {
			t.Fatal(err)
		}
		got := findFirewallCommand(filepath.Join(dir, "ufw.conf"))
		if got != want {
			t.Errorf("%q: got %q, want %q", settings, got, want)
		}
	}
}
