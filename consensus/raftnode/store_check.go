package raftnode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
)

// These constants describe the layout of a bbolt file (see meta.go, page.go and bucket.go in bbolt's
// internal/common). Each page begins with a 16-byte header: ID, flags, count and overflow. The first two pages
// are meta pages. All numbers are in host byte order.
const (
	pageHeaderLen       = 16
	elemLen             = 16
	metaLen             = 56
	metaPageSizeOffset  = pageHeaderLen + 8
	metaRootOffset      = pageHeaderLen + 16
	metaFreelistOffset  = pageHeaderLen + 32
	metaPageCountOffset = pageHeaderLen + 40
	metaTxOffset        = pageHeaderLen + 48
	metaChecksumOffset  = pageHeaderLen + metaLen
	metaEnd             = metaChecksumOffset + 8
	maxPageSize         = 64 << 10
	maxDepth            = 16

	flagBranch   = 0x01
	flagLeaf     = 0x02
	flagFreelist = 0x10
	elemBucket   = 0x01
	noFreelist   = ^uint64(0)
)

// boltChecker checks a bbolt file by reading it directly, without mapping it into memory.
//
// bbolt's own checker is unsuitable: it runs in a separate goroutine and follows damaged pointers outside the
// mapping, which kills the process without an explanation. Moreover, if the newer meta page is damaged, bbolt
// silently falls back to the older one. That loses the latest transaction, which may be a vote or an
// acknowledged entry.
type boltChecker struct {
	f                      *os.File
	pageSize, pageCount    uint64 // size of a page in bytes; number of pages in use
	rootPage, freelistPage uint64
	usedPages              map[uint64]bool
	empty                  bool
	buckets                int // buckets found in the root so far
	order                  binary.ByteOrder
	lastKey, lastBucket    []byte
}

// checkStoreFile checks the parts of a database file that the per-value CRCs do not cover: the meta pages, the
// tree, the names of buckets and keys (a damaged key would read as "not found"), and the free list (a used page
// on it would be overwritten). It also reports whether the store is empty.
func checkStoreFile(path, rejoinAdvice string) (empty bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return false, fmt.Errorf("open the store: %w", err)
	}
	defer f.Close()
	return checkOpenStoreFile(f, path, rejoinAdvice)
}

// checkOpenStoreFile is like checkStoreFile for f, which is the database at path or a copy of it.
func checkOpenStoreFile(f *os.File, path, rejoinAdvice string) (empty bool, err error) {
	d := &boltChecker{f: f, usedPages: map[uint64]bool{}, empty: true, order: binary.NativeEndian}
	err = d.readMetaPages()
	if err == nil {
		err = d.checkRoot()
	}
	if err == nil {
		err = d.checkFreelist()
	}
	if err != nil {
		return false, storeDamagedError(path, rejoinAdvice, err.Error())
	}
	return d.empty, nil
}

// checkRoot checks the whole tree and verifies that its root holds exactly two buckets. The transaction that
// initializes the file creates both, createStoreFile never exposes a file without them, and neither is ever
// deleted.
func (d *boltChecker) checkRoot() error {
	if err := d.checkSubtree(d.rootPage, "", 0); err != nil {
		return err
	}
	if d.buckets != 2 {
		return fmt.Errorf("it has %d of the two required buckets", d.buckets)
	}
	return nil
}

// readMetaPages checks both meta pages and loads the newer one. The metadata fits in one sector, so a power
// failure cannot tear it, and an invalid meta page always indicates damage.
func (d *boltChecker) readMetaPages() error {
	d.pageSize = uint64(os.Getpagesize())
	var tx [2]uint64
	for i := range tx {
		b := make([]byte, metaEnd)
		if _, err := d.f.ReadAt(b, int64(i)*int64(d.pageSize)); err != nil {
			return fmt.Errorf("meta page %d cannot be read: %w", i, err)
		}
		h := fnv.New64a()
		h.Write(b[pageHeaderLen:metaChecksumOffset])
		if h.Sum64() != d.order.Uint64(b[metaChecksumOffset:]) {
			return fmt.Errorf("meta page %d has a checksum mismatch", i)
		}
		if i == 0 {
			d.pageSize = uint64(d.order.Uint32(b[metaPageSizeOffset:]))
			if d.pageSize < 512 || d.pageSize > maxPageSize {
				return fmt.Errorf("it has an invalid page size of %d", d.pageSize)
			}
		}
		tx[i] = d.order.Uint64(b[metaTxOffset:])
		if i == 0 || tx[1] > tx[0] {
			d.rootPage, d.freelistPage, d.pageCount = d.order.Uint64(b[metaRootOffset:]), d.order.Uint64(b[metaFreelistOffset:]), d.order.Uint64(b[metaPageCountOffset:])
		}
	}
	if tx[0]+1 != tx[1] && tx[1]+1 != tx[0] {
		return fmt.Errorf("its meta pages are from transactions %d and %d, which are not consecutive", tx[0], tx[1])
	}
	st, err := d.f.Stat()
	if err != nil {
		return err
	}
	if d.pageCount > uint64(st.Size())/d.pageSize {
		return fmt.Errorf("it is truncated: %d bytes instead of %d", st.Size(), d.pageCount*d.pageSize)
	}
	return nil
}

// readPage reads a page together with its overflow pages, and marks them as used.
func (d *boltChecker) readPage(id uint64) ([]byte, error) {
	if id < 2 || id >= d.pageCount {
		return nil, fmt.Errorf("a pointer refers to page %d, but there are only %d", id, d.pageCount)
	}
	head := make([]byte, pageHeaderLen)
	if _, err := d.f.ReadAt(head, int64(id*d.pageSize)); err != nil {
		return nil, fmt.Errorf("page %d cannot be read: %w", id, err)
	}
	n := uint64(d.order.Uint32(head[12:])) + 1
	if d.order.Uint64(head) != id || n > d.pageCount-id {
		return nil, fmt.Errorf("the header of page %d is damaged", id)
	}
	for i := id; i < id+n; i++ {
		if d.usedPages[i] {
			return nil, fmt.Errorf("page %d is used twice", i)
		}
		d.usedPages[i] = true
	}
	b := make([]byte, n*d.pageSize)
	if _, err := d.f.ReadAt(b, int64(id*d.pageSize)); err != nil {
		return nil, fmt.Errorf("page %d cannot be read: %w", id, err)
	}
	return b, nil
}

// checkSubtree checks the tree below a page. An empty bucket name denotes the root, which contains the buckets.
func (d *boltChecker) checkSubtree(id uint64, bucket string, depth int) error {
	if depth > maxDepth {
		return errors.New("its tree is too deep")
	}
	b, err := d.readPage(id)
	if err != nil {
		return err
	}
	return d.checkElements(b, id, bucket, depth)
}

// checkElements checks the elements of one page. Keys must ascend across the whole bucket, and each key and
// value must be where bbolt writes it (WriteInodeToPage in internal/common/inode.go): the first directly after
// the last element header, and every other one directly after its predecessor. A damaged count, which would
// hide the last entries, is therefore detected at the first element.
//
// An id of 0 denotes an inline bucket, which is stored in its own entry and must be exactly as long as its
// contents. Only an inline bucket may be empty; a real page never is.
func (d *boltChecker) checkElements(b []byte, id uint64, bucket string, depth int) error {
	flags, count := d.order.Uint16(b[8:]), uint64(d.order.Uint16(b[10:]))
	if flags != flagBranch && flags != flagLeaf {
		return fmt.Errorf("page %d has the unknown type %#x", id, flags)
	}
	if pageHeaderLen+count*elemLen > uint64(len(b)) || count == 0 && id != 0 {
		return fmt.Errorf("page %d cannot hold %d elements", id, count)
	}
	next := pageHeaderLen + count*elemLen
	for i := range count {
		at := pageHeaderLen + i*elemLen
		e := b[at : at+elemLen]
		pos, ksize, vsize := uint64(d.order.Uint32(e[4:])), uint64(d.order.Uint32(e[8:])), uint64(d.order.Uint32(e[12:]))
		if flags == flagBranch {
			pos, ksize, vsize = uint64(d.order.Uint32(e)), uint64(d.order.Uint32(e[4:])), 0
		}
		if pos < elemLen || at+pos+ksize+vsize > uint64(len(b)) {
			return fmt.Errorf("element %d of page %d extends beyond the page", i, id)
		}
		if at+pos != next {
			return fmt.Errorf("element %d of page %d, or the number of elements, is damaged", i, id)
		}
		next += ksize + vsize
		key := b[at+pos : at+pos+ksize]
		val := b[at+pos+ksize : at+pos+ksize+vsize]
		var err error
		if flags == flagBranch {
			err = d.checkBranch(key, d.order.Uint64(e[8:]), bucket, depth)
		} else {
			err = d.checkLeaf(d.order.Uint32(e), key, val, bucket, depth)
		}
		if err != nil {
			return err
		}
	}
	if id == 0 && next != uint64(len(b)) {
		return fmt.Errorf("bucket %q holds more than its %d elements", bucket, count)
	}
	return nil
}

// checkBranch checks the subtree that a branch element points to. The element's key must be greater than all
// preceding keys, and must not be greater than the first key in the subtree.
func (d *boltChecker) checkBranch(key []byte, child uint64, bucket string, depth int) error {
	last := &d.lastKey
	if bucket == "" {
		last = &d.lastBucket
	}
	if *last != nil && bytes.Compare(*last, key) >= 0 {
		return fmt.Errorf("the branch key %x in %q is out of order", key, bucket)
	}
	below := append([]byte(nil), key...)
	before := *last
	*last = nil
	if len(below) > 0 {
		*last = keyBefore(below)
	} else {
		*last = before
	}
	return d.checkSubtree(child, bucket, depth+1)
}

// keyBefore returns a key that sorts just before key, so that key itself passes the order check. It returns nil
// if key has only zero bytes.
func keyBefore(key []byte) []byte {
	p := append([]byte(nil), key...)
	for i := len(p) - 1; i >= 0; i-- {
		if p[i] > 0 {
			p[i]--
			return append(p[:i+1], bytes.Repeat([]byte{0xff}, len(key)-i)...)
		}
	}
	return nil
}

// checkLeaf checks one key. In the root, where each key names a bucket, it also checks that bucket.
func (d *boltChecker) checkLeaf(flags uint32, key, val []byte, bucket string, depth int) error {
	last := &d.lastKey
	if bucket == "" {
		last = &d.lastBucket
	}
	if *last != nil && bytes.Compare(*last, key) >= 0 {
		return fmt.Errorf("key %x in %q is out of order", key, bucket)
	}
	*last = append([]byte(nil), key...)
	if bucket != "" {
		d.empty = false
		if flags != 0 {
			return fmt.Errorf("key %x in %q has the unknown flags %#x", key, bucket, flags)
		}
		return checkKey(bucket, key)
	}
	if flags != elemBucket || (string(key) != "logs" && string(key) != "conf") || len(val) < pageHeaderLen {
		return fmt.Errorf("unknown bucket %q", key)
	}
	d.lastKey = nil
	d.buckets++
	if root := d.order.Uint64(val); root != 0 {
		return d.checkSubtree(root, string(key), depth+1)
	}
	inline := val[16:] // A small bucket is stored inline, as a 16-byte header followed by a page.
	if len(inline) < pageHeaderLen {
		return fmt.Errorf("bucket %q is truncated", key)
	}
	return d.checkElements(inline, 0, string(key), depth+1)
}

// checkFreelist checks that the free list is well-formed and contains no page that is in use.
func (d *boltChecker) checkFreelist() error {
	if d.freelistPage == noFreelist {
		return nil
	}
	b, err := d.readPage(d.freelistPage)
	if err != nil {
		return fmt.Errorf("the free list: %w", err)
	}
	n, at := uint64(d.order.Uint16(b[10:])), uint64(pageHeaderLen)
	if n == 0xffff {
		n, at = d.order.Uint64(b[at:]), at+8
	}
	if d.order.Uint16(b[8:]) != flagFreelist || n > (uint64(len(b))-at)/8 {
		return errors.New("the free list is damaged")
	}
	seen := uint64(1)
	for i := range n {
		id := d.order.Uint64(b[at+8*i:])
		if id <= seen || id >= d.pageCount || d.usedPages[id] {
			return fmt.Errorf("the free list contains page %d, which is in use or does not exist", id)
		}
		seen = id
	}
	return nil
}

// checkKey returns an error unless k is a key that the store may write to the given bucket.
func checkKey(bucket string, k []byte) error {
	switch bucket {
	case "logs":
		if len(k) == 8 {
			return nil
		}
	case "conf":
		switch string(k) {
		case keyTerm, keyVoteTerm, keyVoteFor, keyStarts, keyStore:
			return nil
		}
	}
	return fmt.Errorf("unknown key %q in %q", k, bucket)
}
