package nameserver

import (
	"context"
	"crypto"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func addSecondKey(z *dnssec.SignedZone) {
	z.Keys = []dnssec.ZoneKey{z.Keys[0], {PublicKey: p256Key, Step: dnssec.KeyPublished}}
}

// withEndpoints returns a service with so many addresses of each family, and weights from 1 to heaviest.
func withEndpoints(name string, endpoints, heaviest, answers int) rota.Service {
	var all []string
	for i := range endpoints {
		all = append(all, fmt.Sprintf("10.0.%d.%d*%d", i>>8, i&0xff, 1+i%heaviest), fmt.Sprintf("2001:db8::%x", 1+i))
	}
	s := service(name, all...)
	s.Policy.Answers = answers
	return s
}

// TestPreparedSigned: the usual signed answers are prepared, equal those of lookup, and need neither memory nor further signatures.
func TestPreparedSigned(t *testing.T) {
	st := configure(t, &state.State{}, exampleSites(),
		withEndpoints("all.example.org", 4, 1, 0), withEndpoints("rotate.example.org", 20, 1, 3), withEndpoints("weights.example.org", 20, 5, 3),
		withEndpoints("full.example.org", 45, 1, 0), withEndpoints("*.w.example.org", 3, 2, 2), withEndpoints("huge.example.org", signedInName+1, 1, 3),
		withRecords(nearest("near.example.org")), withPick(withAlias(nearest("sticky.example.org"), "cdn.example.net.", "a", 1), rota.PickSticky))
	st = withSignedZones(t, st, edKey, false, zoneOf("example.org.", "@ MX 1 a.empty\na.empty A 192.0.2.9\nto CNAME a.empty\nto-all CNAME all\nto-rotate CNAME rotate\nall TXT x\nsub NS ns\n*.static A 192.0.2.8\nm.w TXT x\n\\001.near TXT before-the-wildcard\n"))
	s := signingServer(t, &st)
	for range 2 {
		s.signAll(t.Context())
		askSecure(t, s, "example.org.", dns.TypeSOA)
		now, made := s.source.Load(), s.Stats().Signatures
		for _, question := range []string{
			"all A", "all TXT", "ALL HTTPS", "rotate A", "weights A", "weights AAAA", "full AAAA", "near A", "near AAAA", "near HTTPS", "sticky A",
			"to A", "To-All A", "to-rotate A", "empty A", "x.w A", "a.w TXT", "x.y.w TXT", "a A", "Nope A", "x.all A", "x.near A", "x.empty A", "sub2 A", "huge2 A",
			"@ SOA", "@ NS", "to-all HTTPS", "any.static A",
		} {
			name, qtype, _ := strings.Cut(question, " ")
			var query []byte
			for seed := range uint64(40) {
				query = queryWithDO(strings.TrimPrefix(name+".example.org.", "@."), dns.StringToType[qtype], withSubnet(fmt.Sprintf("1.2.%d.0/24", seed)))
				if !sameAnswers(t, now, query, true, seed) {
					t.Fatalf("%s is not prepared", question)
				}
			}
			b, p := make([]byte, udpRoomForTest), &picker{draw: first}
			write := func(limit int) int {
				q := readPrepared(b, copy(b, query), true)
				q.limit = limit
				size, _, _ := now.prepared.write(b, &q, now.find(b, &q), p)
				return size
			}
			if size := write(ednsSize); write(size) != size || write(size-1) != 0 || string(b[:len(query)]) != string(query) {
				t.Errorf("%s: the answer must be written exactly if its %d octets fit", question, size)
			}
			diff(t, question+": allocations", testing.AllocsPerRun(10, func() { write(ednsSize) }), 0.0)
		}
		diff(t, "signatures after the queries", s.Stats().Signatures, made)
		askSecure(t, s, "huge.example.org.", dns.TypeA)
		st = withSigning(t, st, addSecondKey)
		s.Refresh()
	}
}

// signedNames returns a state of today with services that share two addresses.
func signedNames(t *testing.T, names int, static string) *state.State {
	var all []rota.Service
	for i := range names {
		all = append(all, service(fmt.Sprintf("name%d.example.org", i), "192.0.2.1", "192.0.2.2", fmt.Sprintf("10.0.%d.%d", i>>8, i&0xff)))
	}
	st := withSignedZones(t, stateOf(t, all), edKey, false, zoneOf("example.org.", static))
	return withSigning(t, st, func(z *dnssec.SignedZone) { z.Day = dnssec.DayOf(time.Now()) })
}

// countPrepared compares the answers for signedNames with those of lookup, and returns for how many names they are prepared.
func countPrepared(t *testing.T, s *Server, names int) (prepared int) {
	t.Helper()
	for i := range names {
		sameAnswers(t, s.source.Load(), queryWithDO(fmt.Sprintf("name%dx.example.org.", i), dns.TypeA), true, 1)
		sameAnswers(t, s.source.Load(), queryWithDO(fmt.Sprintf("to%d.example.org.", i), dns.TypeA), true, 1)
		if sameAnswers(t, s.source.Load(), queryWithDO(fmt.Sprintf("name%d.example.org.", i), dns.TypeA), true, 1) {
			prepared++
		}
	}
	return prepared
}

// TestSigningAfterChanges: a change waits for few signatures, the others follow in the background, and none is made twice.
func TestSigningAfterChanges(t *testing.T) {
	testhelp.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const names, others, seventh = 210, 30, 210 / 7
		static := "ns A 192.0.2.53\n"
		for i := range 10 { // these answers have signatures of two days
			static += fmt.Sprintf("to%d CNAME ns\n", i)
		}
		st := signedNames(t, names, static)
		s := signingServer(t, &st)
		diff(t, "signatures before the first answer", s.Stats().Signatures, uint64(0))
		type step struct {
			name        string
			change      func()
			prepared    int    // names when Refresh returns, at least
			waited, all uint64 // signatures, at most
		}
		steps := []step{
			{"start", func() {}, 0, 0, 2*names + others},
			{"one verdict", func() { st = judge(t, st, "10.0.0.1") }, names, 1, 2},
			{"a verdict for all names", func() { st = judge(t, st, "192.0.2.1") }, 1, signedInChange / 2, names + 1},
			{"static records", func() { st = withSignedZones(t, st, edKey, false, zoneOf("example.org.", static+"new TXT x\n")) }, 0, 0, 4},
		}
		for range 7 {
			steps = append(steps, step{"renewal", func() {
				time.Sleep(24 * time.Hour)
				st = withSigning(t, st, func(z *dnssec.SignedZone) { z.Day++ })
			}, names - 2*seventh, 3, 4 * seventh})
		}
		for _, step := range append(steps,
			step{"an earlier day", func() { st = withSigning(t, st, func(z *dnssec.SignedZone) { z.Day-- }) }, 0, 3, 4 * seventh},
			step{"no leader", func() { time.Sleep(7 * 24 * time.Hour) }, 0, 3, 4 * seventh},
			step{"second key", func() { st = withSigning(t, st, addSecondKey) }, 0, 6, 2 * (2*names + others)},
		) {
			before := s.Stats().Signatures
			step.change()
			s.Refresh()
			waited, prepared := s.Stats().Signatures-before, countPrepared(t, s, names)
			diff(t, step.name+": signing", s.Stats().Signing, prepared < names)
			ctx, cancel := context.WithCancel(t.Context())
			go s.signInBackground(ctx)
			synctest.Wait()
			cancel()
			synctest.Wait()
			if all := s.Stats().Signatures - before; prepared < step.prepared || waited > step.waited || all > step.all {
				t.Errorf("%s: %d names are prepared at once, after %d of %d signatures", step.name, prepared, waited, all)
			}
			diff(t, step.name+": prepared in the end", countPrepared(t, s, names), names)
		}
	})
}

// interruptedKey calls a function during its next signature.
type interruptedKey struct {
	crypto.Signer
	during atomic.Pointer[func()]
}

func (k *interruptedKey) Sign(random io.Reader, data []byte, o crypto.SignerOpts) ([]byte, error) {
	if f := k.during.Swap(nil); f != nil {
		(*f)()
	}
	return k.Signer.Sign(random, data, o)
}

// TestChangeDuringSigning: a change does not wait for signatures in the background, and these do not bring old answers back.
func TestChangeDuringSigning(t *testing.T) {
	const names = 5
	for name, change := range map[string]func(*state.State) *state.State{
		"verdict": func(st *state.State) *state.State { return judge(t, st, "192.0.2.1") },
		"day": func(st *state.State) *state.State {
			return withSigning(t, st, func(z *dnssec.SignedZone) { z.Day -= 7 })
		},
		"static records": func(st *state.State) *state.State {
			return withSignedZones(t, st, edKey, false, zoneOf("example.org.", "name1y TXT x\n"))
		},
	} {
		st, key := signedNames(t, names, ""), &interruptedKey{Signer: edPrivate}
		s := serverOf(t, Options{State: func() *state.State { return st }, PrivateKeys: func([]byte) crypto.Signer { return key }})
		key.during.Store(new(func() {
			st = change(st)
			s.Refresh()
		}))
		s.signAll(t.Context())
		diff(t, name, countPrepared(t, s, names), names)
	}
}
