package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/vote/internal/kit"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// Address identifies a prefix in an S3 bucket.
type Address struct {
	canonical string
	baseURL   string // URL of the prefix
	region    string
	options   url.Values
}

var (
	// plainPathPattern matches the paths that need no escaping, so that every server signs them exactly as
	// written.
	plainPathPattern = lazyregexp.New(`^[\w./-]*$`)
	// awsHostPattern extracts the bucket, if any, and the region from an AWS host name.
	awsHostPattern   = lazyregexp.New(`^(.+\.)?s3[.-](?:dualstack\.)?([a-z]+(?:-[a-z]+)+-\d+)\.amazonaws\.com(?:\.cn)?$`)
	regionPattern    = lazyregexp.New(`^[\w-]*$`)
	authorityPattern = lazyregexp.New(`^([\w.-]+|\[[[:xdigit:]:.]+\])(:\d+)?$`)
)

// Parse parses an address of the form s3:https://host[:port]/bucket[/prefix] or, for AWS,
// s3://bucket[/prefix]?region=REGION.
func Parse(address string) (Address, error) {
	a, err := parse(kit.TrimPasted(address))
	if err != nil {
		return Address{}, fmt.Errorf("invalid bucket address: %w", err)
	}
	return a, nil
}

func parse(s string) (a Address, err error) {
	const forms = "write s3:https://host/bucket, or s3://bucket?region=REGION for AWS"
	scheme, s, _ := strings.Cut(s, ":")
	s, query, _ := strings.Cut(strings.TrimSpace(s), "?")
	if strings.Contains(s, "@") {
		return a, fmt.Errorf("the address must not contain a key, because status displays it: put the key in %s, and %s",
			kit.DefaultCredentialsFile, forms)
	}
	if !strings.Contains(s, "//") {
		s = "https://" + s
	}
	u, err := url.Parse(s)
	if err != nil || !strings.EqualFold(scheme, "s3") || !authorityPattern.MatchString(u.Host) {
		return a, errors.New("no server or bucket is specified: " + forms)
	}
	if a.options, err = kit.ParseOptions(query, "region", "credentials", "ca"); err != nil {
		return a, err
	}
	host, prefix := strings.ToLower(u.Host), strings.TrimSuffix(path.Clean("/"+u.Path), "/")
	a.region, a.baseURL = a.options.Get("region"), u.Scheme+"://"+host+prefix
	a.canonical = "s3:" + strings.TrimPrefix(a.baseURL, ":") + kit.FormatOptions(a.options)
	ip, _ := netip.ParseAddr(u.Hostname())
	aws := awsHostPattern.FindStringSubmatch(host)
	switch port, err := strconv.ParseUint(u.Port(), 10, 16); {
	case !plainPathPattern.MatchString(prefix), strings.Contains(s, "#"), !regionPattern.MatchString(a.region):
		return a, errors.New("the bucket, prefix or region contains an invalid character: use only letters, digits, '.', '_' and '-'")
	case u.Port() != "" && (err != nil || port == 0):
		return a, errors.New("the port is not in the range 1 to 65535: omit it to use the default port")
	case u.Scheme == "" && (a.region == "" || strings.Contains(host, ":")):
		return a, errors.New("s3://bucket refers to AWS and requires the bucket's region: " + forms)
	case u.Scheme == "":
		endpoint := "s3." + a.region + ".amazonaws.com"
		if strings.HasPrefix(a.region, "cn-") {
			endpoint += ".cn"
		}
		if a.baseURL = "https://" + host + "." + endpoint + prefix; strings.Contains(host, ".") {
			a.baseURL = "https://" + endpoint + "/" + host + prefix // AWS's wildcard certificate covers only one label.
		}
	case u.Scheme != "https" && (u.Scheme != "http" || !ip.IsLoopback()):
		return a, errors.New("without TLS, an attacker on the network could give the witness vote to both nodes: use https, " +
			"and add ?ca=FILE for a private CA")
	case prefix == "" && (aws == nil || aws[1] == ""):
		return a, errors.New("no bucket is specified: " + forms)
	case aws != nil:
		a.region = cmp.Or(a.region, aws[2])
	}
	a.region = cmp.Or(a.region, "us-east-1")
	return a, nil
}

// String returns the canonical form of the address.
func (a Address) String() string { return a.canonical }
