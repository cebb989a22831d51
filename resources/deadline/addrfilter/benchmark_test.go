//go:build integration

package addrfilter

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/cilium/ebpf"
)

// BenchmarkRoundTrip compares one-byte TCP exchanges over a veth pair with and without the filter, which has 1,000 other
// addresses. It alternates between the two on one connection and reports medians, so that other load affects both alike.
func BenchmarkRoundTrip(b *testing.B) {
	for _, c := range []struct {
		name string
		addr netip.Addr
	}{{"IPv4", vip4}, {"IPv6", vip6}, {"other-address", netip.MustParseAddr("10.0.0.1")}} {
		b.Run(c.name, func(b *testing.B) {
			n := newNetwork(b)
			f := open(b)
			must(b, f.Set(append(manyBlocks(1000), blocks(time.Hour, 2*time.Hour)...)))
			client, server := n.dial(c.addr)
			compareRoundTrips(b, func() (without, with float64) {
				must(b, eachInterface(b.Context(), detachAll))
				without = timePerPacket(b, client, server)
				must(b, eachInterface(b.Context(), f.Cover))
				return without, timePerPacket(b, client, server)
			})
		})
	}
}

func timePerPacket(b *testing.B, client, server net.Conn) float64 {
	const exchanges = 2000
	buf := make([]byte, 1)
	times := make([]float64, exchanges)
	for i := range times {
		start := time.Now()
		for _, ends := range [][2]net.Conn{{client, server}, {server, client}} {
			_, err := ends[0].Write(buf)
			if err == nil {
				_, err = io.ReadFull(ends[1], buf)
			}
			if err != nil {
				b.Fatal(err)
			}
		}
		times[i] = float64(time.Since(start)) / 2
	}
	return median(times)
}

func compareRoundTrips(b *testing.B, measure func() (without, with float64)) {
	var plain, added, ratios []float64
	for b.Loop() {
		without, with := measure()
		plain, added, ratios = append(plain, without), append(added, with-without), append(ratios, with/without)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(plain), "plain-ns/packet")
	b.ReportMetric(median(added), "added-ns/packet")
	b.ReportMetric(median(ratios), "ratio")
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}

// BenchmarkProgram measures the ingress program alone.
func BenchmarkProgram(b *testing.B) {
	for _, to := range []netip.Addr{vip4, other4} {
		b.Run(map[netip.Addr]string{vip4: "virtual-IP", other4: "other-address"}[to], func(b *testing.B) {
			enterNamespace(b)
			f := open(b)
			must(b, f.Set(append(manyBlocks(1000), blocks(time.Hour, 2*time.Hour)...)))
			const repeat = 10000
			for b.Loop() {
				_, err := f.hooks[0].copies[0].Run(&ebpf.RunOptions{Data: append(make([]byte, 12), ipv4(other4, to)...), Repeat: repeat})
				must(b, err)
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/repeat, "ns/op")
		})
	}
}

// BenchmarkSet measures the renewal of 1,000 deadlines.
func BenchmarkSet(b *testing.B) {
	enterNamespace(b)
	f, list := open(b), manyBlocks(1000)
	for b.Loop() {
		must(b, f.Set(list))
	}
}
