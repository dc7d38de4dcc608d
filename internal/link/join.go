package link

import (
	"bytes"
	"context"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/hpke"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/util/clientlimit"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// JoinReason is why a join was refused.
type JoinReason string

const (
	TokenWrong          JoinReason = "token-wrong"   // unknown token or wrong secret
	TokenExpired        JoinReason = "token-expired" // its time is over
	TokenUsed           JoinReason = "token-used"    // as often as allowed
	TokenRevoked        JoinReason = "token-revoked" // by an operator
	TokenOfOtherCluster JoinReason = "token-foreign" // of another cluster
	JoinOtherCA         JoinReason = "other-ca"      // the node's CA is not the one in the token
	JoinTooManyFailures JoinReason = "too-many"      // too many failed attempts from this address
	JoinAskOtherNode    JoinReason = "elsewhere"     // another node must be asked
	JoinNotAdmitted     JoinReason = "not-admitted"  // by JoinServer.Admit, for instance a removed node
	JoinBadRequest      JoinReason = "request"       // invalid request
	JoinFailed          JoinReason = "failed"        // the reason is in the log
)

// JoinError is a refused join.
type JoinError struct {
	Reason  JoinReason `json:"reason"`
	Text    string     `json:"text"`
	Address string     `json:"-"`             // of the node that refused
	Ask     []string   `json:"ask,omitempty"` // other nodes to ask

	retryAfter time.Duration
}

func (e *JoinError) Error() string {
	if e.Address == "" {
		return e.Text
	}
	return e.Address + ": " + e.Text
}

// final reports whether other nodes would refuse, too.
func (e *JoinError) final() bool {
	switch e.Reason {
	case TokenWrong, TokenExpired, TokenUsed, TokenRevoked, TokenOfOtherCluster, JoinNotAdmitted, JoinBadRequest:
		return true
	}
	return false
}

// Limits of joins.
const (
	maxJoinRequest    = 32 << 10
	maxJoinAnswer     = 512 << 10
	joinTimeout       = 20 * time.Second // for one address
	maxExtraAddresses = 8                // beyond those in the token
	joinPath          = "/v1/join"
	failureBurst      = 5                // failed attempts from one source
	failureInterval   = 10 * time.Second // until another attempt is allowed
	maxFailureSources = 4096
)

// joinRequest is sent after the other side was verified with the token.
type joinRequest struct {
	Cluster string `json:"cluster"`
	Token   string `json:"token"`
	Secret  []byte `json:"secret"`
	Role    Role   `json:"role"`
	ID      string `json:"id"`
	Name    string `json:"name"`
	Address string `json:"address,omitempty"`
	CSR     []byte `json:"csr"`
}

type joinAnswer struct {
	Cert    []byte   `json:"cert"`
	Bundle  []byte   `json:"bundle"`
	Members []Member `json:"members"`
}

// Newcomer is a node or an agent that joins with a valid token.
type Newcomer struct {
	Identity
	Address string // of its cluster port; empty for agents
}

// JoinServer handles joins. Its Handler is for PortOptions.Join.
type JoinServer struct {
	Tokens  *Tokens
	CA      func() (*CA, error) // returns the current CA
	Members func() []Member     // sent to new nodes

	// OtherServers returns the addresses of the nodes that have the join tokens. Nil or empty: this node has them.
	OtherServers func() []string

	// Admit returns an error if a newcomer cannot join although its token is valid, for instance if another node has
	// its id. It must change nothing, because the token is not used yet. The newcomer gets the error's text. May be
	// nil.
	Admit func(context.Context, Newcomer) error

	// OnJoin is called before a newcomer gets its certificate. If it returns an error, the join fails and the token can
	// be used again. It may be called again for the same newcomer if the answer was lost. May be nil.
	OnJoin func(context.Context, Newcomer) error

	Log *slog.Logger

	failures *failureLimiter
}

// Handler returns the HTTP handler. It may be called once.
func (s *JoinServer) Handler() http.Handler {
	if s.Log == nil {
		s.Log = slog.New(slog.DiscardHandler)
	}
	s.failures = newFailureLimiter(failureBurst, failureInterval, maxFailureSources)
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+joinPath, s.join)
	return mux
}

func (s *JoinServer) join(w http.ResponseWriter, r *http.Request) {
	from := clientlimit.ParseSource(r.RemoteAddr)
	a, who, err := s.admit(r, from)
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	if err == nil {
		s.Log.Info("a new node or agent has joined", "newcomer", who.Identity.String(), "address", who.Address, "from", r.RemoteAddr)
		_ = json.NewEncoder(w).Encode(a) // if the answer is lost, the newcomer asks again
		return
	}
	refusal := (*JoinError)(nil)
	if !errors.As(err, &refusal) {
		s.Log.Error("a join with a valid token failed", "newcomer", who.Identity.String(), "from", r.RemoteAddr, "err", err)
		refusal = &JoinError{Reason: JoinFailed, Text: "the join failed on this node; see its log"}
	}
	code := http.StatusForbidden
	switch refusal.Reason {
	case JoinTooManyFailures:
		code = http.StatusTooManyRequests
		h.Set("Retry-After", strconv.Itoa(int(refusal.retryAfter.Seconds())+1))
	case JoinAskOtherNode:
		code = http.StatusMisdirectedRequest
	case JoinBadRequest:
		code = http.StatusBadRequest
	case JoinFailed:
		code = http.StatusInternalServerError
	}
	if refusal.Reason != JoinAskOtherNode && refusal.Reason != JoinTooManyFailures {
		s.Log.Warn("a join was refused", "reason", string(refusal.Reason), "from", r.RemoteAddr)
	}
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(refusal)
}

func (s *JoinServer) admit(r *http.Request, from netip.Prefix) (*joinAnswer, Newcomer, error) {
	if d := s.failures.wait(from, time.Now()); d > 0 {
		return nil, Newcomer{}, &JoinError{Reason: JoinTooManyFailures, Text: fmt.Sprintf("too many wrong attempts from this address: wait %v", d.Round(time.Second)), retryAfter: d}
	}
	fail := func(reason JoinReason, format string, a ...any) (*joinAnswer, Newcomer, error) {
		s.failures.addFailure(from, time.Now())
		return nil, Newcomer{}, &JoinError{Reason: reason, Text: fmt.Sprintf(format, a...)}
	}
	b, err := io.ReadAll(io.LimitReader(r.Body, maxJoinRequest+1))
	if err != nil || len(b) > maxJoinRequest {
		return fail(JoinBadRequest, "the request is incomplete or larger than %d bytes", maxJoinRequest)
	}
	var request joinRequest
	if err := json.Unmarshal(b, &request); err != nil {
		return fail(JoinBadRequest, "the request is invalid: is it from another version of rota?")
	}
	ca, err := s.CA()
	if err != nil {
		return nil, Newcomer{}, err
	}
	if request.Cluster != ca.Cluster() {
		return fail(TokenOfOtherCluster, "the join token is of another cluster, this is cluster %s", ca.Cluster())
	}
	if s.OtherServers != nil {
		if addresses := s.OtherServers(); len(addresses) > 0 {
			return nil, Newcomer{}, &JoinError{Reason: JoinAskOtherNode, Text: "another node keeps the join tokens now", Ask: addresses}
		}
	}
	who := Newcomer{Identity{Cluster: request.Cluster, Role: request.Role, ID: request.ID, Name: request.Name}, request.Address}
	if err := who.Check(); err != nil {
		return fail(JoinBadRequest, "%v", err)
	}
	if request.Role == Node {
		if err := checkAddress(request.Address); err != nil {
			return fail(JoinBadRequest, "%v: set cluster.advertise", err)
		}
	} else if request.Address != "" {
		return fail(JoinBadRequest, "an agent has no address")
	}
	k := Token{Cluster: request.Cluster, Role: request.Role, ID: request.Token}
	if len(request.Secret) != len(k.secret) || !isName(request.Token, maxID) {
		return fail(JoinBadRequest, "the request is invalid: is it from another version of rota?")
	}
	copy(k.secret[:], request.Secret)
	req, err := parseRequest(request.CSR)
	if err != nil {
		return fail(JoinBadRequest, "%v", err)
	}
	key := sha256.Sum256(req.RawSubjectPublicKeyInfo)
	use := TokenUse{By: userOf(request.Role, request.ID), Key: base64.RawStdEncoding.EncodeToString(key[:]), At: time.Now().UTC()}
	if request.Role == Agent {
		who.Join = joinID(req.RawSubjectPublicKeyInfo)
	}
	if err := s.Tokens.check(r.Context(), k, use); err != nil {
		return s.countFailure(from, who, err)
	}
	if s.Admit != nil {
		if err := s.Admit(r.Context(), who); err != nil {
			return nil, who, &JoinError{Reason: JoinNotAdmitted, Text: err.Error()}
		}
	}
	g, err := ca.Sign(request.CSR, who.Identity)
	if err != nil {
		return nil, who, err
	}
	again, err := s.Tokens.redeem(r.Context(), k, use)
	if err != nil {
		return s.countFailure(from, who, err)
	}
	if s.OnJoin != nil {
		err := s.OnJoin(r.Context(), who)
		if err != nil && !again { // otherwise it has joined before, and only the answer was lost
			err = errors.Join(err, s.Tokens.cancelUse(context.WithoutCancel(r.Context()), k, use))
		}
		if err != nil {
			return nil, who, err
		}
	}
	a := &joinAnswer{Cert: g.Cert, Bundle: g.Bundle}
	if s.Members != nil {
		a.Members = s.Members()
	}
	return a, who, nil
}

// countFailure counts a failed attempt if err is a refusal of the token. An error of the store is no failed attempt.
func (s *JoinServer) countFailure(from netip.Prefix, who Newcomer, err error) (*joinAnswer, Newcomer, error) {
	if refusal := (*JoinError)(nil); errors.As(err, &refusal) {
		s.failures.addFailure(from, time.Now())
	}
	return nil, who, err
}

// The CA's key is encrypted with a key of this request (HPKE, RFC 9180), so that logs of request bodies cannot reveal
// it.
var sealInfo = []byte("rota join: key of the CA of cluster ")

func sealCA(ca *CA, public []byte) ([]byte, error) {
	pub, err := hpke.DHKEM(ecdh.X25519()).NewPublicKey(public)
	if err != nil {
		return nil, errors.New("the key to encrypt the CA's key is missing")
	}
	key, err := marshalKey(ca.key)
	if err != nil {
		return nil, err
	}
	return hpke.Seal(pub, hpke.HKDFSHA256(), hpke.AES256GCM(), append(sealInfo[:len(sealInfo):len(sealInfo)], ca.cluster...), key)
}

func openCA(key hpke.PrivateKey, cluster string, sealed []byte) ([]byte, error) {
	return hpke.Open(key, hpke.HKDFSHA256(), hpke.AES256GCM(), append(sealInfo[:len(sealInfo):len(sealInfo)], cluster...), sealed)
}

// JoinOptions describe the process that joins.
type JoinOptions struct {
	Token   Token
	ID      string // of a node; for an agent it is Name
	Name    string
	Address string          // of a node's cluster port: cluster.advertise
	Network sockets.Network // nil: that of the operating system
	Log     *slog.Logger
}

// Joined is the result of a join. Save stores it.
type Joined struct {
	Identity Identity
	Members  []Member
	Expires  time.Time

	key   *ecdsa.PrivateKey
	grant Grant
}

// Save writes the certificate and its key.
func (j *Joined) Save(f Files) error {
	return saveGrant(f, j.key, j.grant)
}

// Join asks the nodes in the token one after the other for a certificate. The secret is only sent to a node whose
// certificate belongs to the CA in the token. If the join is refused, the error is a JoinError.
func Join(ctx context.Context, o JoinOptions) (*Joined, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Token.Role == Agent {
		o.ID = o.Name
	}
	who := Identity{Cluster: o.Token.Cluster, Role: o.Token.Role, ID: o.ID, Name: o.Name}
	if err := who.Check(); err != nil {
		return nil, fmt.Errorf("join: %w", err)
	}
	key, csr, err := newRequest()
	if err != nil {
		return nil, err
	}
	request := joinRequest{Cluster: who.Cluster, Token: o.Token.ID, Secret: o.Token.secret[:], Role: who.Role, ID: who.ID, Name: who.Name, Address: o.Address, CSR: csr}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	addresses := slices.Clone(o.Token.Addresses)
	var errs []error
	for i := 0; i < len(addresses) && i < len(o.Token.Addresses)+maxExtraAddresses; i++ {
		a, err := joinAt(ctx, o.Network, addresses[i], o.Token, body)
		if err == nil {
			j, err := checkAnswer(a, who, key)
			if err != nil {
				return nil, fmt.Errorf("join: what %s answered: %w", addresses[i], err)
			}
			return j, nil
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("join: %w", errors.Join(append(errs, err)...))
		}
		refusal := (*JoinError)(nil)
		if errors.As(err, &refusal) {
			if refusal.final() {
				return nil, fmt.Errorf("join: %w", err)
			}
			for _, n := range refusal.Ask {
				if checkAddress(n) == nil && !slices.Contains(addresses[i+1:], n) && len(addresses) < len(o.Token.Addresses)+maxExtraAddresses {
					addresses = slices.Insert(addresses, i+1, n)
				}
			}
		}
		o.Log.Info("this node refused the join", "address", addresses[i], "err", err)
		errs = append(errs, err)
	}
	return nil, fmt.Errorf("join: %w", errors.Join(errs...))
}

func joinAt(ctx context.Context, network sockets.Network, address string, k Token, body []byte) (*joinAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var connected atomic.Bool
	t := &http.Transport{
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialJoin(ctx, network, address, k, &connected)
		},
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: 16 << 10,
	}
	defer t.CloseIdleConnections()
	c := &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://rota"+joinPath, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.Do(req)
	if err != nil {
		if refusal := (*JoinError)(nil); errors.As(err, &refusal) {
			return nil, refusal
		}
		return nil, connectionError(address, connected.Load(), err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxJoinAnswer+1))
	if err != nil {
		return nil, connectionError(address, true, err)
	}
	if len(b) > maxJoinAnswer {
		return nil, fmt.Errorf("%s: its answer is larger than %d bytes", address, maxJoinAnswer)
	}
	if resp.StatusCode != http.StatusOK {
		refusal := &JoinError{}
		if err := json.Unmarshal(b, refusal); err != nil || refusal.Reason == "" {
			return nil, fmt.Errorf("%s: it answered %s", address, resp.Status)
		}
		refusal.Address, refusal.Text = address, printable(refusal.Text)
		return nil, refusal
	}
	a := &joinAnswer{}
	if err := json.Unmarshal(b, a); err != nil {
		return nil, fmt.Errorf("%s: its answer is invalid: %w", address, err)
	}
	return a, nil
}

// connectionError explains a timeout after the connection was accepted: the packets that open a connection are small,
// those of the TLS handshake are large and may be lost.
func connectionError(address string, connected bool, err error) error {
	if u := (*url.Error)(nil); errors.As(err, &u) {
		err = u.Err
	}
	if op := (*net.OpError)(nil); !connected && errors.As(err, &op) {
		return fmt.Errorf("%s cannot be reached: %w; check that rota runs there, and that no firewall blocks the port", address, op.Err)
	}
	if late := net.Error(nil); !connected || !errors.As(err, &late) || !late.Timeout() {
		return fmt.Errorf("%s: %w", address, err)
	}
	host, _, _ := net.SplitHostPort(address)
	whole := 1472 // 1500 bytes with the IPv4 headers
	if strings.Contains(host, ":") {
		whole = 1452
	}
	return fmt.Errorf("%s accepts the connection but does not answer: large packets are lost in the network (path MTU), or the node hangs. "+
		"If `ping -c 3 -M do -s %d %s` is not answered and `ping -c 3 -s 100 %s` is, lower the MTU of this machine's interface, or let ICMP through: %w",
		address, whole, host, host, err)
}

// dialJoin connects to a node and verifies it with the CA in the token. connected is set when the TCP connection is
// open.
func dialJoin(ctx context.Context, network sockets.Network, address string, k Token, connected *atomic.Bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conf := &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{ProtocolJoin},
		InsecureSkipVerify: true, // VerifyConnection checks the CA's hash and the identity instead of a host name
		VerifyConnection: func(cs tls.ConnectionState) error {
			if cs.NegotiatedProtocol != ProtocolJoin {
				return &JoinError{Reason: JoinOtherCA, Address: address, Text: "the other side is no node of rota, or does not allow joins"}
			}
			return k.checkChain(address, cs.PeerCertificates)
		},
	}
	return resolve.DialVerified(ctx, &resolve.Hosts{Network: network}, address, nextAddressDelay, func(ctx context.Context, raw net.Conn) (net.Conn, error) {
		connected.Store(true)
		c := tls.Client(raw, conf)
		if err := c.HandshakeContext(ctx); err != nil {
			_ = raw.Close()
			return nil, err
		}
		return c, nil
	}, func(c net.Conn) { _ = c.Close() })
}

// checkChain checks that a certificate belongs to the CA in the token, and to a node of its cluster.
func (k Token) checkChain(address string, certs []*x509.Certificate) error {
	refuse := func(text string) error { return &JoinError{Reason: JoinOtherCA, Address: address, Text: text} }
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return sha256.Sum256(c.Raw) == k.Pin })
	if i < 1 { // the first one is the node's own
		return refuse("the other side has another CA than the join token, so the token was not sent. If the CA was changed since the token was created, create another one with `rota cluster token`; otherwise the address is wrong, or somebody intercepts the connection")
	}
	m := &certificates{pool: x509.NewCertPool()}
	m.pool.AddCert(certs[i])
	id, _, err := m.verifyChain(certs, x509.ExtKeyUsageServerAuth, time.Now())
	if err != nil {
		return refuse(err.Error())
	}
	if id.Cluster != k.Cluster || id.Role != Node {
		return refuse(fmt.Sprintf("%s of cluster %s answers there, and the join token is for a node of cluster %s", id, id.Cluster, k.Cluster))
	}
	return nil
}

// checkAnswer checks a join answer before it is used.
func checkAnswer(a *joinAnswer, who Identity, key *ecdsa.PrivateKey) (*Joined, error) {
	k, err := marshalKey(key)
	if err != nil {
		return nil, err
	}
	m, err := buildValid(a.Cert, k, a.Bundle, nil)
	if err != nil {
		return nil, err
	}
	if !m.id.same(who) {
		return nil, fmt.Errorf("a certificate of %s, and this is %s", m.id, who)
	}
	j := &Joined{Identity: m.id, Expires: m.cert.Leaf.NotAfter, key: key, grant: Grant{Cert: a.Cert, Bundle: a.Bundle}}
	for _, n := range a.Members {
		if !isName(n.ID, maxID) || checkAddress(n.Address) != nil {
			return nil, errors.New("a member without an id or an address")
		}
		j.Members = append(j.Members, n)
	}
	return j, nil
}

// Limits of a renewal.
const (
	maxRenewRequest = 16 << 10
	maxRenewAnswer  = 128 << 10
)

// RenewHandler signs a new certificate for the identity of the connection. Only the key is taken from the request. Use
// it behind PortOptions.Peer.
func RenewHandler(ca func() (*CA, error), log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, ok := PeerOf(r.Context())
		if !ok || r.Method != http.MethodPost {
			http.Error(w, "a POST of a certificate request, by a member", http.StatusForbidden)
			return
		}
		csr, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRenewRequest))
		if err != nil {
			http.Error(w, "the request is incomplete", http.StatusBadRequest)
			return
		}
		a, err := ca()
		if err != nil {
			log.Info("a certificate was not renewed: this node has no CA key", "for", id.String(), "err", err)
			http.Error(w, "this node has no CA key: ask a voter", http.StatusServiceUnavailable)
			return
		}
		g, err := a.Sign(csr, id)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		log.Info("renewed a certificate", "for", id.String())
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(g)
	})
}

// RequestRenewal sends a request to a RenewHandler, with the client of a Dialer.
func RequestRenewal(ctx context.Context, c *http.Client, url string, csr []byte) (Grant, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(csr))
	if err != nil {
		return Grant{}, err
	}
	resp, err := c.Do(req)
	if err != nil {
		return Grant{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxRenewAnswer+1))
	switch {
	case err != nil:
		return Grant{}, err
	case resp.StatusCode != http.StatusOK:
		return Grant{}, fmt.Errorf("%s: %s", resp.Status, printable(string(bytes.TrimSpace(b))))
	case len(b) > maxRenewAnswer:
		return Grant{}, fmt.Errorf("an answer larger than %d bytes", maxRenewAnswer)
	}
	var g Grant
	return g, json.Unmarshal(b, &g)
}
