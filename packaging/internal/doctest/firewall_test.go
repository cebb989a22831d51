package doctest

import (
	"encoding/xml"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/internal/config"
)

// TestFirewallDefinitions checks that the firewalld services and the ufw profiles open the default ports.
func TestFirewallDefinitions(t *testing.T) {
	read := func(name string) []byte {
		text, err := os.ReadFile("../../firewall/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for name, want := range map[string]string{
		"picket":         fmt.Sprintf("%d/tcp|%[1]d/udp", config.DefaultPort),
		"picket-web":     fmt.Sprint(config.DefaultWebPort, "/tcp"),
		"picket-health":  fmt.Sprint(config.DefaultHealthPort, "/tcp"),
		"picket-witness": fmt.Sprint(witness.DefaultPort, "/tcp"),
	} {
		var service struct {
			Ports []struct {
				Port     string `xml:"port,attr"`
				Protocol string `xml:"protocol,attr"`
			} `xml:"port"`
		}
		err := xml.Unmarshal(read(name+".xml"), &service)
		var got []string
		for _, p := range service.Ports {
			got = append(got, p.Port+"/"+p.Protocol)
		}
		if err != nil || strings.Join(got, "|") != want {
			t.Errorf("%s.xml opens %v (%v), want %s", name, got, err, want)
		}
		if !regexp.MustCompile(`\[` + name + `\]\ntitle=.+\ndescription=.+\nports=` + regexp.QuoteMeta(want) + `\n`).Match(read("picket.ufw")) {
			t.Errorf("picket.ufw has no profile %s for %s", name, want)
		}
	}
}
