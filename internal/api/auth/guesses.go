package auth

import (
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/util/clientlimit"
)

// A client may send guessBurst wrong tokens at once, and then one in each guessEvery. All clients of one proxy together may send guessClients times
// as many, because anybody can claim to be a proxy with ever new clients.
const (
	guessBurst   = 10
	guessEvery   = 6 * time.Second
	guessClients = 10
)

// guessDelay is how long each token of a sender waits who has sent too many wrong ones. Right tokens wait, too: a quick answer to them would tell that the
// others are wrong. They are not refused, because their holder may share the address with the sender.
const guessDelay = 2 * time.Second

// The log has guessLines lines about wrong tokens at once, and then one in each guessLineEvery. That is twice what one client can cause.
const (
	guessLines     = 2 * guessBurst
	guessLineEvery = guessEvery / 2
)

// guesses counts wrong tokens.
type guesses struct {
	clients RateLimit[[2]netip.Prefix] // by peer and client
	peers   RateLimit[netip.Prefix]
	delayed *clientlimit.Counter // by peer

	lines    RateLimit[struct{}]
	unlogged atomic.Int64 // since the last line
}

// newGuesses lets requests wait on half of the connections, and leaves the rest to others. That also limits the
// guesses in each guessDelay.
func newGuesses(conns clientlimit.Limits) *guesses {
	return &guesses{
		clients: RateLimit[[2]netip.Prefix]{Burst: guessBurst, Every: guessEvery},
		peers:   RateLimit[netip.Prefix]{Burst: guessBurst * guessClients, Every: guessEvery / guessClients},
		delayed: clientlimit.NewCounter(clientlimit.Limits{All: conns.All / 2, PerClient: conns.PerClient / 2}),
		lines:   RateLimit[struct{}]{Burst: guessLines, Every: guessLineEvery},
	}
}

// network returns the addresses that count as one client with a.
func network(a netip.Addr) netip.Prefix {
	return clientlimit.Source(net.TCPAddrFromAddrPort(netip.AddrPortFrom(a, 0)))
}

// checkToken returns the token with this secret.
func (s *Gate) checkToken(r *http.Request, secret string) (Token, *Refusal) {
	var t Token
	right, bad := s.checkSecret(r, "wrong token", func(g guard) (ok bool) {
		t, ok = g.tokenOf(secret)
		return ok
	})
	if bad == nil && !right {
		bad = &Refusal{http.StatusUnauthorized, "the token is not known here: api.tokens in the configuration has the tokens"}
	}
	return t, bad
}

// checkSecret limits the guesses at all configured secrets, and logs message for a wrong guess. matches gets the guard
// that is in force after any delay. A refusal means that the secret was not compared.
func (s *Gate) checkSecret(r *http.Request, message string, matches func(guard) bool) (right bool, bad *Refusal) {
	from, g, now := senderOf(r), s.guesses, s.now()
	peer := network(from.peer)
	client := [2]netip.Prefix{peer, network(from.client)}
	delayed := g.clients.wait(client, now) > 0 || g.peers.wait(peer, now) > 0
	if delayed && !g.delay(r, peer) {
		return false, &Refusal{http.StatusTooManyRequests, "too many wrong tokens come from this address, so this one was not checked: try again in some seconds"}
	}
	if matches(s.admission.Load().guard) {
		return true, nil
	}
	now = s.now()
	if !delayed { // otherwise one client could use up what all of a proxy have
		g.peers.Take(peer, now)
	}
	if g.clients.Take(client, now) == 0 && g.lines.Take(struct{}{}, now) == 0 {
		attrs := from.attrs()
		if n := g.unlogged.Swap(0); n > 0 {
			attrs = append(attrs, "not_logged", n)
		}
		s.log.Warn(message, attrs...)
	} else {
		g.unlogged.Add(1)
	}
	return false, nil
}

// delay waits for guessDelay. It returns false if too many wait already, or if the request ends first.
func (g *guesses) delay(r *http.Request, peer netip.Prefix) bool {
	leave := g.delayed.Acquire(peer)
	if leave == nil {
		return false
	}
	defer leave()
	select {
	case <-time.After(guessDelay):
		return true
	case <-r.Context().Done():
		return false
	}
}
