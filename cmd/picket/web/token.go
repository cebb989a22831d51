package web

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"strings"
	"time"
)

// Key signs what a browser logs in with. Whoever has it can let others in.
type Key struct {
	ID     uint32
	Secret []byte
}

// Keys are those that count now. The first one signs.
type Keys func() []Key

// What a signed text is for. Each opens nothing else.
const (
	purposeLogin  = "login"  // the token: in an address, for a person to pass on
	purposeCookie = "cookie" // one half of a login, which no script can read
	purposePage   = "page"   // the other half, which no other port of the address can read
)

// passPurpose is the use of one half of a pass, with which a page takes its login to another node. The page has to read
// both halves, since its node is gone by then. So a pass counts from one client only: a script that took it away would
// have nothing.
func passPurpose(half string, client netip.Addr) string {
	return "pass " + half + " " + client.String()
}

// claim is what is signed, four bytes each: id of the key, end in seconds since 1970, ID of the login, and a random number
// that ties both halves in one browser together. Version 0.1.0 reads the same, and takes the last two for that number.
type claim [16]byte

func (c claim) keyID() uint32     { return binary.BigEndian.Uint32(c[:4]) }
func (c claim) expiry() time.Time { return time.Unix(int64(binary.BigEndian.Uint32(c[4:8])), 0) }

// Grant is a login as its signature names it: the same in the token and in all that browsers get for it.
type Grant struct {
	ID    string
	Key   uint32
	Until time.Time
}

func (c claim) grant() Grant {
	return Grant{ID: hex.EncodeToString(c[8:12]), Key: c.keyID(), Until: c.expiry()}
}

const macSize = 16

func (k Key) sign(purpose string, c claim) string {
	return base64.RawURLEncoding.EncodeToString(append(c[:], k.mac(purpose, c)...))
}

func (k Key) mac(purpose string, c claim) []byte {
	m := hmac.New(sha256.New, k.Secret)
	m.Write(append([]byte("picket web "+purpose+"\x00"), c[:]...))
	return m.Sum(nil)[:macSize]
}

// Token makes a token that opens the page until then. It is "" where there is no key.
func (ks Keys) Token(until time.Time) string {
	token, _ := ks.Grant(until)
	return token
}

// Grant is Token, and also returns what it has signed.
func (ks Keys) Grant(until time.Time) (string, Grant) {
	list := ks()
	if len(list) == 0 {
		return "", Grant{}
	}
	var c claim
	binary.BigEndian.PutUint32(c[:4], list[0].ID)
	binary.BigEndian.PutUint32(c[4:8], uint32(until.Unix()))
	_, _ = rand.Read(c[8:]) // it never fails
	return list[0].sign(purposeLogin, c), c.grant()
}

// verify returns what a text claims, where one of the keys signed it for that use and it has not ended. The comparison
// takes the same time however much of it is right.
func (ks Keys) verify(purpose, text string, now time.Time) (c claim, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != len(c)+macSize {
		return c, false
	}
	copy(c[:], b)
	k, ok := ks.signingKeyOf(c)
	return c, ok && hmac.Equal(b[len(c):], k.mac(purpose, c)) && now.Before(c.expiry())
}

// newSession makes the two halves of a login out of a token, or out of a pass. They end when that does.
func (ks Keys) newSession(token string, client netip.Addr, now time.Time) (cookie, half string, g Grant, ok bool) {
	t, ok := ks.verify(purposeLogin, token, now)
	if a, b, isPass := strings.Cut(token, passSeparator); isPass {
		t, ok = ks.verifyPair(passPurpose(purposeCookie, client), a, passPurpose(purposePage, client), b, now)
	}
	if !ok {
		return "", "", g, false
	}
	k, ok := ks.signingKeyOf(t) // not the newest key: a login that went from node to node would outlive every rotation
	_, _ = rand.Read(t[12:])
	return k.sign(purposeCookie, t), k.sign(purposePage, t), t.grant(), ok
}

// signingKeyOf returns the key that a claim names.
func (ks Keys) signingKeyOf(c claim) (Key, bool) {
	for _, k := range ks() {
		if k.ID == c.keyID() {
			return k, true
		}
	}
	return Key{}, false
}

// passSeparator stands between the halves of a pass.
const passSeparator = "."

// newPass makes the two halves of a pass for a login. Both tell that login's claim and are signed by its key, so the pass
// ends with it, by time or by a rotation. It is the same each time: two tabs cannot mix up halves.
func (ks Keys) newPass(login claim, client netip.Addr) (cookie, half string) {
	k, ok := ks.signingKeyOf(login)
	if !ok {
		return "", ""
	}
	return k.sign(passPurpose(purposeCookie, client), login), k.sign(passPurpose(purposePage, client), login)
}

// verifySession returns the login that both halves are of.
func (ks Keys) verifySession(cookie, half string, now time.Time) (claim, bool) {
	return ks.verifyPair(purposeCookie, cookie, purposePage, half, now)
}

func (ks Keys) verifyPair(purposeA, textA, purposeB, textB string, now time.Time) (claim, bool) {
	a, ok1 := ks.verify(purposeA, textA, now)
	b, ok2 := ks.verify(purposeB, textB, now)
	return a, ok1 && ok2 && a == b
}
