package witness

import (
	"bytes"
	"strings"
	"testing"
)

var sampleAddress = Address{Host: "192.0.2.9", Port: DefaultPort, Name: "shop", Server: Fingerprint{1, 2, 3}, Token: Token{4, 5, 6}}

func TestParse(t *testing.T) {
	whole := sampleAddress.StringWithSecret()
	code := whole[strings.LastIndex(whole, "/")+1:]
	for _, text := range []string{whole, "\ufeff'" + whole + "' \r\n", strings.ToUpper(whole), whole[:50] + "\n  " + whole[50:],
		"picket://192.0.2.9:6943/shop/" + code + "/"} {
		if a, err := Parse(text); err != nil || a != sampleAddress {
			t.Errorf("%q: %+v, %v", text, a, err)
		}
	}
	for host, want := range map[string]string{"Vote.example.org:443": "vote.example.org:443", "pi": "pi", "fd00::9": "[fd00::9]",
		"[fd00::9]": "[fd00::9]", "[fd00::9]:16943": "[fd00::9]:16943"} {
		if a, err := Parse("picket:" + host + "/shop/" + code); err != nil || a.String() != "picket:"+want+"/shop" {
			t.Errorf("%s: %s, %v", host, a, err)
		}
	}
	for text, want := range map[string]string{
		"":                                   "HOST[:PORT]/NAME/CODE",
		sampleAddress.String():               "HOST[:PORT]/NAME/CODE",
		whole[:len(whole)-3]:                 "truncated or mistyped",
		"picket:pi/shop/z" + code[1:]:        "mistyped",
		"picket:pi/shoq/" + code:             "the name or the code",
		"picket:pi:70000/shop/" + code:       "not a port",
		"picket:192.0.2.300/shop/" + code:    "not a host name or an IP address",
		"picket:root@pi/shop/" + code:        "not a host name or an IP address",
		"picket:[fe80::1%eth0]/shop/" + code: "not a host name or an IP address",
	} {
		_, err := Parse(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), code[32:56]) {
			t.Errorf("%q: %v, want %q and no token", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sampleAddress.StringWithSecret())
	f.Fuzz(func(t *testing.T, text string) {
		a, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(a.StringWithSecret()); err != nil || again != a {
			t.Errorf("%+v is read back as %+v, %v", a, again, err)
		}
	})
}

func FuzzAnswer(f *testing.F) {
	f.Add([]byte(`{"note":{"offered":true,"claim":{"by":"node1","entry":7}}}` + "\n"))
	f.Fuzz(func(t *testing.T, line []byte) {
		var a, again Response
		if NewConn(bytes.NewBuffer(line)).Receive(&a) != nil {
			return
		}
		c := NewConn(&bytes.Buffer{})
		if c.Send(a) == nil && c.Receive(&again) == nil && again != a {
			t.Errorf("%+v is read back as %+v", a, again)
		}
	})
}
