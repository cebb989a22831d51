// Package s3 keeps the third vote in a bucket of a server that speaks S3 and honours If-None-Match.
package s3

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/internal/kit"
)

// How long Check believes what it has seen: a PUT that is refused for its condition alone shows the key's right and
// stores nothing; only one that is stored shows that there is room.
const (
	rightLasts = time.Minute
	roomLasts  = time.Hour
)

// races is how many come before the first offer. They run at once, since a server may let each loser wait a second.
const races = 8

// probe is the object on which conditions are tried.
const probe = "probe"

const noConditions = "a witness requires a server that supports If-None-Match on PUT: upgrade the server, or use another witness store"

type store struct {
	client
	raced       bool
	checked     credentials.Credentials
	right, room time.Time // when that key has shown each
}

// New returns the store of a cluster at an address. It opens nothing.
func New(a Address, cluster string) vote.Store {
	return &store{client: client{address: a, base: a.base + "/" + kit.DirName(cluster) + "/"}}
}

// put reports whether the server has stored the object.
func (s *store) put(ctx context.Context, name, body string, once bool) (bool, error) {
	a, err := s.send(ctx, http.MethodPut, name, body, once)
	if err == nil && a.status != http.StatusOK && (!once || a.status != http.StatusPreconditionFailed) {
		err = s.refusal(http.MethodPut, a)
	}
	if err != nil {
		s.right, s.room = time.Time{}, time.Time{}
	}
	return a.status == http.StatusOK, err
}

// get believes that an object is missing only where the server says just that: a proxy has a 404, too.
func (s *store) get(ctx context.Context, name string) (body string, found bool, err error) {
	a, err := s.send(ctx, http.MethodGet, name, "", false)
	if err == nil && a.status != http.StatusOK && a.Code != "NoSuchKey" {
		err = s.refusal(http.MethodGet, a)
	}
	return a.body, err == nil && a.status == http.StatusOK, err
}

// prove sees that the server refuses to replace an object.
func (s *store) prove(ctx context.Context) error {
	for _, body := range []string{"first\n", "second\n"} {
		if stored, err := s.put(ctx, probe, body, true); err != nil || !stored {
			return err
		}
	}
	return errors.New("the server lets a second claim replace the first: " + noConditions)
}

// race sees that of two PUTs at once one is stored. Some servers look first and write later, with no lock around both.
func (s *store) race(ctx context.Context) error {
	name := probe + "-" + rand.Text()
	var stored [2]bool
	err := s.atOnce(2, func(s *store, i int) (err error) {
		stored[i], err = s.put(ctx, name, fmt.Sprintln(i), true)
		return err
	})
	if err = cmp.Or(err, s.remove(ctx, name)); stored[0] && stored[1] {
		return errors.New("the server accepts two concurrent claims: " + noConditions)
	}
	return err
}

// atOnce runs f n times, each with a copy of the store that shares its connections, and returns the first error.
func (s *store) atOnce(n int, f func(s *store, i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range errs {
		own := *s
		wg.Go(func() { errs[i] = f(&own, i) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

func (s *store) Offer(ctx context.Context, e vote.Epoch) error {
	if err := s.prove(ctx); err != nil {
		return err
	}
	if !s.raced {
		if err := s.atOnce(races, func(s *store, _ int) error { return s.race(ctx) }); err != nil {
			return err
		}
		s.raced = true
	}
	_, err := s.put(ctx, kit.OfferName(e), "offered\n", true)
	return err
}

func (s *store) Offered(ctx context.Context, e vote.Epoch) (bool, error) {
	_, found, err := s.get(ctx, kit.OfferName(e))
	return found, err
}

func (s *store) Claim(ctx context.Context, e vote.Epoch, c vote.Claim) error {
	_, err := s.put(ctx, kit.ClaimName(e), kit.FormatClaim(c), true)
	return err
}

func (s *store) Claimed(ctx context.Context, e vote.Epoch) (vote.Claim, error) {
	body, found, err := s.get(ctx, kit.ClaimName(e))
	if !found {
		return vote.Claim{}, err
	}
	c, ok := kit.ParseClaim(body)
	if !ok {
		return c, fmt.Errorf("%s is not in the format that picket writes: make sure that nothing else writes to that location", kit.ClaimName(e))
	}
	return c, nil
}

func (s *store) Withdraw(ctx context.Context, e vote.Epoch) error {
	return s.remove(ctx, kit.OfferName(e))
}

func (s *store) remove(ctx context.Context, name string) error {
	a, err := s.send(ctx, http.MethodDelete, name, "", false)
	if err == nil && a.status/100 != 2 && a.Code != "NoSuchKey" {
		return s.refusal(http.MethodDelete, a)
	}
	return err
}

func (s *store) Check(ctx context.Context) error {
	key, err := s.key()
	if err != nil {
		return err
	}
	if key == s.checked && time.Since(s.right) < rightLasts {
		return nil
	}
	if time.Since(s.room) >= roomLasts {
		if _, err := s.put(ctx, probe, "first\n", false); err != nil {
			return err
		}
		s.room = time.Now()
	}
	if err := s.prove(ctx); err != nil {
		return err
	}
	s.checked, s.right = key, time.Now()
	return nil
}
