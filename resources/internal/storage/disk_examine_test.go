package storage

import (
	"bytes"
	"math/big"
	"testing"
)

func FuzzCapacity(f *testing.F) {
	f.Add([]byte{5: 0x1f, 0xff, 0xff, 10: 2, 31: 0})
	f.Add(bytes.Repeat([]byte{0xff}, 12))
	f.Add(make([]byte, 11))
	f.Fuzz(func(t *testing.T, response []byte) {
		offset, ok := lastBlockOffset(response)
		if len(response) < 12 {
			if ok {
				t.Fatalf("the truncated response %x was accepted", response)
			}
			return
		}
		want := new(big.Int).Mul(new(big.Int).SetBytes(response[:8]), new(big.Int).SetBytes(response[8:12]))
		if ok != want.IsUint64() || ok && offset != want.Uint64() {
			t.Fatalf("lastBlockOffset(%x) = %d, %v; want %v", response, offset, ok, want)
		}
	})
}
