package nameserver

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// An Updater brings updates into the State. Several goroutines call it.
type Updater interface {
	// Append appends the event, and waits until the Server answers from a State with it. After an error the event may still be applied.
	Append(ctx context.Context, u *state.Update) error
	// Spread waits until the other nodes that can be reached answer with all that this one has. An error means that the next leader may lack it.
	Spread(ctx context.Context) error
}

// UpdateRules say by zone who may change what.
type UpdateRules map[rota.Name][]rota.UpdateRule

// Updates carries out UPDATE messages (RFC 2136) for a Server.
type Updates struct {
	server   *Server
	rules    atomic.Pointer[UpdateRules]
	updater  atomic.Pointer[Updater]
	logLimit *rate.Limiter // not that of the Server, which clients without a key can use up
}

const (
	updateTimeout = 5 * time.Second // for the event; clients wait for ten seconds or more
	updateTries   = 10              // if the zone changes while prerequisites are judged
	updatePause   = 20 * time.Millisecond
	challengeTTL  = 5
)

func newUpdates(s *Server) *Updates {
	u := &Updates{server: s, logLimit: rate.NewLimiter(5, 200)}
	u.SetRules(nil)
	return u
}

// SetRules replaces the rules.
func (u *Updates) SetRules(rules UpdateRules) { u.rules.Store(&rules) }

// Use sets the Updater. It must be called before a Server with rules runs.
func (u *Updates) Use(updater Updater) { u.updater.Store(&updater) }

// respond is the part of the function respond for an UPDATE message whose signature is valid or missing. m is the reply so far.
func (u *Updates) respond(c *zoneIndex, packet []byte, q query, m *dns.Msg, from sender) ([]byte, outcome) {
	zone, key := nameAt(packet, headerSize), from.sig.keyName()
	v, request := c.views[zone], "UPDATE of "+zone.Short()
	switch {
	case q.qtype != dns.TypeSOA:
		return refusef(dns.RcodeFormatError, "its zone section has another type than SOA").pack(m, request)
	case key == "":
		return refusef(dns.RcodeRefused, "it is not signed with a TSIG key").pack(m, request)
	case v == nil || q.qclass != dns.ClassINET:
		return refusef(dns.RcodeNotAuth, "this node has no such zone").pack(m, request)
	}
	rules := (*u.rules.Load())[zone]
	if !slices.ContainsFunc(rules, func(r rota.UpdateRule) bool { return r.Key == key }) {
		return refusef(dns.RcodeRefused, "the zone has no update block with the key %s", key.Short()).pack(m, request)
	}
	may := func(k rota.Key) bool {
		return slices.ContainsFunc(rules, func(r rota.UpdateRule) bool { return r.Allows(key, k.Name, k.Type) })
	}
	// Nobody can change the MAC, unlike the id of the message. It is hashed, or readers of events could put the signed message together.
	hash := sha256.Sum256(from.sig.mac)
	update := state.Update{Zone: zone, UpdateID: state.UpdateID{Key: key, Signed: from.sig.signed, Hash: hex.EncodeToString(hash[:12])}}
	no := readUpdate(packet, q.header, &update)
	reply := func(rcode int) []byte {
		m.Rcode = rcode
		p, _ := packWithoutData(m)
		return from.sig.sign(p)
	}
	run := func(ctx context.Context, _ *Server, send sendFunc) outcome {
		_, repeated := u.server.source.Load().state.Updates().Result(update.UpdateID)
		if no == nil {
			no = u.carryOut(ctx, update, may)
		}
		what := outcome{view: v, update: true}
		if u.log(&update, no, from, repeated); no != nil {
			what.rcode = no.rcode
		}
		send(reply(what.rcode))
		return what
	}
	return nil, outcome{slow: &slowRequest{kind: slowUpdate, run: run, busy: func() []byte { return reply(dns.RcodeServerFailure) }}}
}

func (u *Updates) log(update *state.Update, no *refusal, from sender, repeated bool) {
	if !u.logLimit.Allow() {
		return
	}
	log := u.server.log.With("zone", update.Zone.Short(), "key", update.Key.Short(), "client", from.addr.Unmap())
	switch {
	case no != nil:
		log.Warn("update refused", "rcode", dns.RcodeToString[no.rcode], "why", no.why)
	case repeated:
		log.Info("an update came again, and was not applied again")
	default:
		log.Info("update confirmed", "changes", text.CleanReason("%s", strings.Join(update.Commands(), "; ")))
	}
}

// carryOut returns nil when the nodes answer with an update. A copy of a message gets the result of the first one, which the State has.
func (u *Updates) carryOut(ctx context.Context, update state.Update, may permission) *refusal {
	updater := *u.updater.Load()
	appending, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	for try := 0; ; try++ {
		now := u.server.source.Load()
		switch result, known := now.state.Updates().Result(update.UpdateID); {
		case known && result.Why != "":
			return &refusal{dns.StringToRcode[result.Rcode], result.Why}
		case known:
			if err := updater.Spread(ctx); err != nil {
				return refusef(dns.RcodeServerFailure, "it was applied, but the next leader may not know it: %v", err)
			}
			return nil
		case try == updateTries || appending.Err() != nil:
			return refusef(dns.RcodeServerFailure, "this node is behind the leader, or the zone changes too often for the prerequisites: try again")
		}
		checked, no := now.committed().checkUpdate(update, may)
		if no != nil {
			return no
		}
		if err := updater.Append(appending, checked); errors.Is(err, state.ErrSpecChanged) {
			select { // this node needs the newer State
			case <-appending.Done():
			case <-time.After(updatePause << try):
			}
		} else if err != nil {
			return refusef(dns.RcodeServerFailure, "%v", err)
		}
	}
}

// SetChallenge adds or deletes one value of an ACME challenge as an UPDATE message does, but needs no key and no rule.
func (u *Updates) SetChallenge(ctx context.Context, name rota.Name, value string, present bool) error {
	v := u.server.source.Load().index.view(name)
	if v == nil {
		return fmt.Errorf("%s is in no zone of dns.zones", name.Short())
	}
	if len(value) > math.MaxUint8 {
		return fmt.Errorf("the challenge for %s has %d bytes, want at most %d", name.Short(), len(value), math.MaxUint8)
	}
	r := updateRecord{rota.Key{Name: name, Type: rota.TypeTXT}, rawRecord{rtype: dns.TypeTXT, class: dns.ClassNONE, data: append([]byte{byte(len(value))}, value...)}}
	if present {
		r.class, r.ttl = dns.ClassINET, challengeTTL
	}
	update := state.Update{Zone: v.name, UpdateID: state.UpdateID{Signed: time.Now().Unix(), Hash: rand.Text()}}
	r.addAsChange(&update)
	if no := u.carryOut(ctx, update, rota.Key.IsChallenge); no != nil {
		return fmt.Errorf("update of %s: %s", v.name.Short(), no.why)
	}
	return nil
}
