package bounded

import (
	"io"
	"testing"
)

func TestBuffers(t *testing.T) {
	const text = "abcdefgh"
	for limit := 1; limit <= len(text)+1; limit++ {
		for cut := range len(text) {
			head, tail := &Head{Limit: limit}, &Tail{Limit: limit}
			for _, part := range []string{text[:cut], text[cut:]} {
				if _, err := io.WriteString(io.MultiWriter(head, tail), part); err != nil {
					t.Fatal(err)
				}
			}
			n := min(limit, len(text))
			if head.String() != text[:n] || tail.String() != text[len(text)-n:] || head.Truncated != (n < len(text)) || tail.Truncated != head.Truncated {
				t.Errorf("limit %d, cut at %d: got %+v and %+v", limit, cut, head, tail)
			}
		}
	}
}
