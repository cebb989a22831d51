package web

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// Key signs and verifies tokens, sessions and passes. Anyone who has it can create logins.
type Key struct {
	// ID identifies the key in the claims that it signs.
	ID uint32
	// Secret is the HMAC key.
	Secret []byte
}

// Keys returns the keys that are currently valid. The first one signs new tokens.
type Keys func() []Key

// Every signature covers a purpose, so that a value that was signed for one purpose is invalid for all others.
const (
	purposeLogin  = "login"  // the token, which a user passes on in a URL
	purposeCookie = "cookie" // the half of a session that scripts cannot read
	purposePage   = "page"   // the half that other ports of the host cannot read
)

// passSigningPurpose returns the purpose for one half of a pass, with which a page carries its login over to another
// node. The page must be able to read both halves, because the node that issued them has failed by then. The
// purpose therefore includes the client's address, which makes a stolen pass useless elsewhere.
func passSigningPurpose(half string, client netip.Addr) string {
	return "pass " + half + " " + client.String()
}

// claim is the signed content of a token, session or pass. It has four fields of four bytes each: the key ID,
// the expiry in Unix seconds, the login ID, and a random number that ties together the two halves of a session
// in one browser.
type claim [16]byte

func (c claim) keyID() uint32     { return binary.BigEndian.Uint32(c[:4]) }
func (c claim) expiry() time.Time { return time.Unix(int64(binary.BigEndian.Uint32(c[4:8])), 0) }

// Grant identifies a login by the fields that its signature covers. It is the same for a token and for every
// session and pass that is derived from the token.
type Grant struct {
	// ID is the login's random ID, in hexadecimal.
	ID string
	// Key is the ID of the signing key.
	Key uint32
	// Until is the time at which the login expires.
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

// NewToken returns a new login token that is valid until the given time, or "" if there is no key.
func (ks Keys) NewToken(until time.Time) string {
	token, _ := ks.NewTokenWithGrant(until)
	return token
}

// NewTokenWithGrant is like Token, but also returns the Grant that identifies the new login.
func (ks Keys) NewTokenWithGrant(until time.Time) (string, Grant) {
	list := ks()
	if len(list) == 0 {
		return "", Grant{}
	}
	var c claim
	binary.BigEndian.PutUint32(c[:4], list[0].ID)
	binary.BigEndian.PutUint32(c[4:8], uint32(until.Unix()))
	_, _ = rand.Read(c[8:]) // crypto/rand never fails.
	return list[0].sign(purposeLogin, c), c.grant()
}

// verify returns the claim in text, and reports whether one of the keys signed it for the given purpose and it
// has not expired. It compares the signature in constant time.
func (ks Keys) verify(purpose, text string, now time.Time) (c claim, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != len(c)+macSize {
		return c, false
	}
	copy(c[:], b)
	k, ok := ks.signingKeyOf(c)
	return c, ok && hmac.Equal(b[len(c):], k.mac(purpose, c)) && now.Before(c.expiry())
}

// newSession exchanges a token or a pass for the two halves of a session, which expire when the token or pass
// does.
func (ks Keys) newSession(token string, client netip.Addr, now time.Time) (cookie, half string, g Grant, ok bool) {
	t, ok := ks.verify(purposeLogin, token, now)
	if a, b, isPass := strings.Cut(token, passSeparator); isPass {
		t, ok = ks.verifyPair(passSigningPurpose(purposeCookie, client), a, passSigningPurpose(purposePage, client), b, now)
	}
	if !ok {
		return "", "", g, false
	}
	// Sign with the original key, not the newest one. Otherwise a login that moved from node to node would
	// outlive every key rotation.
	k, ok := ks.signingKeyOf(t)
	_, _ = rand.Read(t[12:])
	return k.sign(purposeCookie, t), k.sign(purposePage, t), t.grant(), ok
}

// signingKeyOf returns the key whose ID is in c, and reports whether that key is still valid.
func (ks Keys) signingKeyOf(c claim) (Key, bool) {
	for _, k := range ks() {
		if k.ID == c.keyID() {
			return k, true
		}
	}
	return Key{}, false
}

// passSeparator separates the two halves of a pass.
const passSeparator = "."

// newFailoverPass returns the two halves of a pass for a session, or empty strings if the session's key is no longer
// valid. Both halves contain the session's claim and are signed with its key, so the pass ends together with
// the session, whether by expiry or by key rotation. The result is the same on every call, so two tabs cannot
// mix up their halves.
func (ks Keys) newFailoverPass(login claim, client netip.Addr) (cookie, half string) {
	k, ok := ks.signingKeyOf(login)
	if !ok {
		return "", ""
	}
	return k.sign(passSigningPurpose(purposeCookie, client), login), k.sign(passSigningPurpose(purposePage, client), login)
}

// verifySession returns the claim of a session, and reports whether both halves are valid and belong together.
func (ks Keys) verifySession(cookie, half string, now time.Time) (claim, bool) {
	return ks.verifyPair(purposeCookie, cookie, purposePage, half, now)
}

// verifyPair reports whether both texts are valid for their purposes and contain the same claim, which it
// returns.
func (ks Keys) verifyPair(purposeA, textA, purposeB, textB string, now time.Time) (claim, bool) {
	a, ok1 := ks.verify(purposeA, textA, now)
	b, ok2 := ks.verify(purposeB, textB, now)
	return a, ok1 && ok2 && a == b
}

// ListenLocal prepares to serve the web UI on the loopback address for the user who started it, with a signing
// key that exists only for this run. If port is 0, it picks a free port. It returns the URL to open, which
// contains a login token, and a function that serves requests until ctx is done.
func ListenLocal(ctx context.Context, api http.Handler, port int, log *slog.Logger) (url string, serve func() error, err error) {
	ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return "", nil, err
	}
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // crypto/rand never fails.
	keys := Keys(func() []Key { return []Key{{ID: 1, Secret: secret}} })
	site := &Site{Keys: keys, API: api, Names: []string{"localhost"}, Log: log}
	srv := newHTTPServer(site, log)
	context.AfterFunc(ctx, func() { srv.Close() })
	serve = func() error {
		err := srv.Serve(ln)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return err
	}
	return "http://" + ln.Addr().String() + "/#" + keys.NewToken(time.Now().AddDate(1, 0, 0)), serve, nil
}
