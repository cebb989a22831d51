package routing

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// frr speaks the protocol between vtysh and bgpd. A command ends with a zero byte. The reply ends with three zero
// bytes and a status byte, which is zero on success.
type frr struct{ connection }

func (frr) Name() string { return "FRR" }

// show runs a command and decodes its JSON output into result.
func (f frr) show(command string, result any) error {
	if _, err := io.WriteString(f, command+" json\x00"); err != nil {
		return err
	}
	output, err := f.ReadBytes(0)
	var end [3]byte
	if err == nil {
		_, err = io.ReadFull(f, end[:])
	}
	if err != nil {
		return fmt.Errorf("cannot read the reply of FRR: %w", err)
	}
	if output = output[:len(output)-1]; end[2] != 0 || json.Unmarshal(output, result) != nil {
		return fmt.Errorf("FRR answered %.100q to '%s'", output, command)
	}
	return nil
}

// frrNeighbor is an entry in the output of "show bgp neighbors".
type frrNeighbor struct {
	State        string `json:"bgpState"`
	HoldTimeMS   uint32 `json:"bgpTimerHoldTimeMsecs"`
	Capabilities struct {
		Families map[string]struct {
			Negotiated bool `json:"advertisedAndReceived"`
		} `json:"multiprotocolExtensions"`
	} `json:"neighborCapabilities"`
	GracefulRestart struct {
		Mode string `json:"localGrMode"`
	} `json:"gracefulRestartInfo"`
	BFD struct {
		Status string `json:"status"`
	} `json:"peerBfdInfo"`
}

func (f frr) Sessions() ([]Session, error) {
	var entries map[string]json.RawMessage
	if err := f.show("show bgp neighbors", &entries); err != nil {
		return nil, err
	}
	var sessions []Session
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if entries[name][0] != '{' {
			continue // Some entries are flags, such as bgpNoSuchNeighbor.
		}
		var n frrNeighbor
		if json.Unmarshal(entries[name], &n) != nil || !isPlainName(name) || !isPlainName(n.State) {
			// Skipping the neighbor would turn an unknown format into a lost session, and stop the group.
			return nil, fmt.Errorf("FRR describes the neighbor %.64q in an unknown format", name)
		}
		sessions = append(sessions, Session{
			Name:            name,
			State:           n.State,
			IPv4:            n.Capabilities.Families["ipv4Unicast"].Negotiated,
			IPv6:            n.Capabilities.Families["ipv6Unicast"].Negotiated,
			HoldTime:        time.Duration(n.HoldTimeMS) * time.Millisecond,
			BFD:             n.BFD.Status == "Up",
			GracefulRestart: strings.HasPrefix(n.GracefulRestart.Mode, "Restart"),
		})
	}
	return sessions, nil
}

func (f frr) Advertises(p netip.Prefix, _ []Session) (bool, error) {
	// The peers are listed for the whole route or for each path, depending on the version of FRR.
	var route struct {
		AdvertisedTo map[string]any `json:"advertisedTo"`
		Paths        []struct {
			AdvertisedTo map[string]any `json:"advertisedTo"`
			Local        bool           `json:"sourced"`
			Selection    struct {
				Best bool `json:"overall"`
			} `json:"bestpath"`
		} `json:"paths"`
	}
	family := "ipv4"
	if p.Addr().Is6() {
		family = "ipv6"
	}
	if err := f.show(fmt.Sprintf("show bgp %s unicast %s", family, p), &route); err != nil {
		return false, err
	}
	for _, path := range route.Paths {
		if path.Local && path.Selection.Best && len(route.AdvertisedTo)+len(path.AdvertisedTo) > 0 {
			return true, nil
		}
	}
	return false, nil
}
