package heartbeat

import (
	"strings"
	"testing"
)

// TestRemedies checks that following the remedy in an error message makes the import succeed. Each case has a
// faulty configuration, the expected remedy and the corrected configuration.
func TestRemedies(t *testing.T) {
	const cf = "node ha1 ha2\nbcast eth0\n"
	for _, x := range []struct{ cf, res, remedy, cf2, res2 string }{
		{
			cf, "ha1 10.1.0.1/24/eth0\nhttpd\n", "end line 1 with a backslash",
			cf, "ha1 10.1.0.1/24/eth0 \\\nhttpd\n",
		},
		{cf, "ha1 10.1.0.1/40/eth0\n", "from 1 to 32", cf, "ha1 10.1.0.1/32/eth0\n"},
		{cf, "ha9 10.1.0.1/24/eth0\n", "'node' lines of ha.cf: ha1 and ha2", cf, "ha2 10.1.0.1/24/eth0\n"},
		{cf, "ha1 10.1.0.300/24/eth0\n", "in the form 192.168.60.200/24/eth0", cf, "ha1 192.168.60.200/24/eth0\n"},
		{cf + "crm |no\n", "ha1 httpd\n", "write 'crm off'", cf + "crm off\n", "ha1 httpd\n"},
		{
			cf + "auto_failback off at night\n", "ha1 httpd\n", "start any comment with '#'",
			cf + "auto_failback off # at night\n", "ha1 httpd\n",
		},
		{cf, "ha1 10.1.000.001/24/eth0\n", "write 10.1.0.1,", cf, "ha1 10.1.0.1/24/eth0\n"},
		{cf, "ha1 IPaddr\n", "write IPaddr::192.168.60.200/24/eth0", cf, "ha1 IPaddr::192.168.60.200/24/eth0\n"},
		{
			cf, "ha1 Filesystem::/dev/sdb1\n", "write Filesystem::/dev/sdb1::/webdata::ext4",
			cf, "ha1 Filesystem::/dev/sdb1::/webdata::ext4\n",
		},
		{"node ha1 ha2 (both)\nbcast eth0\n", "ha1 httpd\n", "start any comment with '#'", cf, "ha1 httpd\n"},
		{cf + "deadtime ten\n", "ha1 httpd\n", "seconds, such as 30", cf + "deadtime 30\n", "ha1 httpd\n"},
		{"bcast eth0\n", "ha1 httpd\n", "add a 'node' line for each node", cf, "ha1 httpd\n"},
		{cf + "h\u00f6he 3\n", "ha1 httpd\n", "start the line with '#'", cf + "# h\u00f6he 3\n", "ha1 httpd\n"},
	} {
		_, err := Import(Files{HACF: []byte(x.cf), Resources: []byte(x.res)}, Options{})
		if err == nil || !strings.Contains(err.Error(), x.remedy) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%q: got error %v, want a single line containing %q", x.cf+x.res, err, x.remedy)
		}
		if _, err := Import(Files{HACF: []byte(x.cf2), Resources: []byte(x.res2)}, Options{}); err != nil {
			t.Errorf("%q: %v", x.cf2+x.res2, err)
		}
	}
}
