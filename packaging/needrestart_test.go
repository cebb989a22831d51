//go:build integration

package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestNeedrestart checks that needrestart would not restart picket's units, but would still restart others. It
// loads the file through needrestart's own configuration, if that is installed, and then makes the same
// decision as needrestart.
func TestNeedrestart(t *testing.T) {
	perl, err := exec.LookPath("perl")
	if err != nil {
		t.Skip("needs perl")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "picket.conf"), []byte(Needrestart), 0o644); err != nil {
		t.Fatal(err)
	}
	conf, err := os.ReadFile("/etc/needrestart/needrestart.conf")
	if err != nil {
		t.Log("needrestart is not installed: using an empty configuration")
		conf = []byte("foreach my $fn (sort </etc/needrestart/conf.d/*.conf>) {\n eval do { local(@ARGV, $/) = $fn; <>};\n die $@ if($@);\n}\n")
	}
	const restartCheck = `use strict; use warnings;
my %nrconf = (verbosity => 0, defno => 0, blacklist => [], blacklist_rc => [], override_rc => {qr(^dbus) => 0}); my $LOGPREF = '';
eval do { local(@ARGV, $/) = $ARGV[0]; <> }; die $@ if $@;
for my $rc (qw(picket.service picket-launcher.service nginx.service picket-exporter.service)) {
	my $restart = !$nrconf{defno};
	foreach my $re (keys %{$nrconf{override_rc}}) { next unless($rc =~ /$re/); $restart = $nrconf{override_rc}->{$re}; last; }
	print $rc, $restart ? " yes\n" : " no\n";
}`
	file := filepath.Join(dir, "needrestart")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(string(conf), "/etc/needrestart/conf.d", dir)), 0o644); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(perl, "-e", restartCheck, file).CombinedOutput()
	if err != nil || string(out) != "picket.service no\npicket-launcher.service no\nnginx.service yes\npicket-exporter.service yes\n" {
		t.Errorf("%v: %s", err, out)
	}
}
