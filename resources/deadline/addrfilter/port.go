package addrfilter

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// BlockPort drops the TCP packets to and from a local port in this network namespace, until the result is closed or this process exits.
// It needs no eBPF, but an nftables table that belongs to its netlink socket (Linux 5.13), which "nft flush ruleset" spares.
func BlockPort(port uint16) (io.Closer, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err == nil {
		socket := os.NewFile(uintptr(fd), "nftables")
		if err = commitBatch(fd, portTable(port)); err == nil {
			return socket, nil
		}
		_ = socket.Close()
	}
	return nil, fmt.Errorf("cannot create an nftables table, which requires Linux 5.13 or later: %w", err)
}

// portTable returns the messages that create the table of BlockPort.
func portTable(port uint16) (batch []byte) {
	const (
		tableOwned                  = 2    // NFT_TABLE_F_OWNER
		sourcePort, destinationPort = 0, 2 // offsets in the TCP header
		verdictDrop                 = 0    // NF_DROP
	)
	table := fmt.Sprint("picket_silence_", port)
	batch = nftMessage(unix.NFT_MSG_NEWTABLE, nftText(unix.NFTA_TABLE_NAME, table), nftNumber(unix.NFTA_TABLE_FLAGS, tableOwned))
	for _, c := range []struct {
		name             string
		hook, portOffset uint32
	}{{"input", unix.NF_INET_LOCAL_IN, destinationPort}, {"output", unix.NF_INET_LOCAL_OUT, sourcePort}} {
		chain := nftMessage(unix.NFT_MSG_NEWCHAIN, nftText(unix.NFTA_CHAIN_TABLE, table), nftText(unix.NFTA_CHAIN_NAME, c.name),
			nftNested(unix.NFTA_CHAIN_HOOK, nftNumber(unix.NFTA_HOOK_HOOKNUM, c.hook), nftNumber(unix.NFTA_HOOK_PRIORITY, 0)))
		rule := nftMessage(unix.NFT_MSG_NEWRULE, nftText(unix.NFTA_RULE_TABLE, table), nftText(unix.NFTA_RULE_CHAIN, c.name),
			nftNested(unix.NFTA_RULE_EXPRESSIONS,
				nftExpression("meta", nftNumber(unix.NFTA_META_DREG, unix.NFT_REG_1), nftNumber(unix.NFTA_META_KEY, unix.NFT_META_L4PROTO)),
				nftEquals([]byte{unix.IPPROTO_TCP}),
				nftExpression("payload", nftNumber(unix.NFTA_PAYLOAD_DREG, unix.NFT_REG_1), nftNumber(unix.NFTA_PAYLOAD_BASE, unix.NFT_PAYLOAD_TRANSPORT_HEADER),
					nftNumber(unix.NFTA_PAYLOAD_OFFSET, c.portOffset), nftNumber(unix.NFTA_PAYLOAD_LEN, 2)),
				nftEquals(binary.BigEndian.AppendUint16(nil, port)),
				nftExpression("immediate", nftNumber(unix.NFTA_IMMEDIATE_DREG, unix.NFT_REG_VERDICT),
					nftNested(unix.NFTA_IMMEDIATE_DATA, nftNested(unix.NFTA_DATA_VERDICT, nftNumber(unix.NFTA_VERDICT_CODE, verdictDrop))))))
		batch = slices.Concat(batch, chain, rule)
	}
	return batch
}

// commitBatch applies messages atomically. The kernel handles them within the send, and answers only those that fail.
func commitBatch(fd int, messages []byte) error {
	boundary := func(kind uint16) []byte {
		return netfilterMessage(kind, 0, []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES})
	}
	batch := slices.Concat(boundary(unix.NFNL_MSG_BATCH_BEGIN), messages, boundary(unix.NFNL_MSG_BATCH_END))
	if err := unix.Sendto(fd, batch, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	reply := make([]byte, unix.SizeofNlMsghdr+4)
	if _, _, err := unix.Recvfrom(fd, reply, unix.MSG_DONTWAIT); errors.Is(err, unix.EAGAIN) {
		return nil
	} else if err != nil {
		return err
	}
	return unix.Errno(-int32(binary.NativeEndian.Uint32(reply[unix.SizeofNlMsghdr:])))
}

func netfilterMessage(kind, flags uint16, body []byte) []byte {
	header, _ := binary.Append(nil, binary.NativeEndian, unix.NlMsghdr{Len: uint32(unix.SizeofNlMsghdr + len(body)), Type: kind, Flags: unix.NLM_F_REQUEST | flags})
	return append(header, body...)
}

func nftMessage(kind uint16, attributes ...[]byte) []byte {
	family := []byte{unix.NFPROTO_INET, unix.NFNETLINK_V0, 0, 0}
	return netfilterMessage(unix.NFNL_SUBSYS_NFTABLES<<8|kind, unix.NLM_F_CREATE, append(family, slices.Concat(attributes...)...))
}

func nftText(kind int, s string) []byte { return nl.NewRtAttr(kind, nl.ZeroTerminated(s)).Serialize() }

func nftNumber(kind int, n uint32) []byte {
	return nl.NewRtAttr(kind, binary.BigEndian.AppendUint32(nil, n)).Serialize()
}

func nftNested(kind int, attributes ...[]byte) []byte {
	return nl.NewRtAttr(kind|unix.NLA_F_NESTED, slices.Concat(attributes...)).Serialize()
}

func nftExpression(name string, attributes ...[]byte) []byte {
	return nftNested(unix.NFTA_LIST_ELEM, nftText(unix.NFTA_EXPR_NAME, name), nftNested(unix.NFTA_EXPR_DATA, attributes...))
}

// nftEquals returns an expression that ends its rule unless the previous one has loaded the given value.
func nftEquals(value []byte) []byte {
	return nftExpression("cmp", nftNumber(unix.NFTA_CMP_SREG, unix.NFT_REG_1), nftNumber(unix.NFTA_CMP_OP, unix.NFT_CMP_EQ),
		nftNested(unix.NFTA_CMP_DATA, nl.NewRtAttr(unix.NFTA_DATA_VALUE, value).Serialize()))
}
