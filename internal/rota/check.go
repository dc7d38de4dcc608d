package rota

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/util/text"
)

// Check is what to ask an endpoint, and which answer is right. Kind decides which fields are used; the others are zero.
type Check struct {
	Name string `json:"name"` // as configured; not part of Key
	Kind Kind   `json:"kind"`
	Port uint16 `json:"port,omitempty"` // all kinds but icmp, exec and agent
	Timing

	Source []string `json:"source,omitempty"` // addresses and interfaces; a vantage probes from the first that it has

	// http, https
	Method       string        `json:"method,omitempty"` // empty: GET
	Path         string        `json:"path,omitempty"`   // with query; empty: /
	Host         string        `json:"host,omitempty"`   // Host header and, when ServerName is empty, SNI; empty: the address
	Header       []Header      `json:"header,omitempty"` // sent
	Status       []StatusRange `json:"status,omitempty"` // empty: 200-399
	ExpectHeader []Header      `json:"expect_header,omitempty"`
	Body         string        `json:"body,omitempty"`     // regular expression (RE2) that the first MaxBody bytes must match
	BodyNot      string        `json:"body_not,omitempty"` // regular expression (RE2) that these bytes must not match
	Follow       bool          `json:"follow,omitempty"`   // follow redirects, but only to the same address and port
	MaxBody      int           `json:"max_body,omitempty"` // how many bytes of an answer are read; 0: DefaultMaxBody; or NoBody

	Data        string          `json:"data,omitempty"`         // sent as the request's body, at most MaxData bytes
	JSON        []rule.JSONRule `json:"json,omitempty"`         // all have to hold
	Auth        Auth            `json:"auth,omitzero"`          // grpc and node_exporter too
	HTTP2       bool            `json:"http2,omitempty"`        // by ALPN, or on http by prior knowledge (RFC 9113 §3.3); HTTP/1.1 is then an error
	DrainHeader string          `json:"drain_header,omitempty"` // empty: DefaultDrainHeader; "-": none
	Upgrade     bool            `json:"upgrade,omitempty"`      // Header has Upgrade, so Connection names it (RFC 9110 §7.8); older agents see by this that they cannot send it
	Reuse       bool            `json:"reuse,omitempty"`        // one connection serves many probes
	Watch       bool            `json:"watch,omitempty"`        // tcp too: a connection stays open between probes; if it closes, the endpoint is probed at once

	AcceptRefused bool `json:"accept_refused,omitempty"` // tcp and http: a refused connection is up, too, because the machine has answered

	// https, tls, and with TLS grpc and node_exporter
	ServerName string       `json:"server_name,omitempty"` // SNI and the name the certificate must carry; empty: Host
	Verify     Verify       `json:"verify,omitempty"`      // empty: strict
	CertDays   int          `json:"cert_days,omitempty"`   // down if the certificate expires in fewer days
	ClientCert SecretSource `json:"client_cert,omitempty"` // PEM: chain
	ClientKey  SecretSource `json:"client_key,omitempty"`  // PEM: private key
	CA         SecretSource `json:"ca,omitempty"`          // PEM: authorities that are trusted instead of the system's

	// node_exporter, with Path and MaxBody; OnError is also for exec and agent-check
	Rules   []rule.Rule `json:"rules,omitempty"` // all have to hold
	OnError OnError     `json:"on_error,omitempty"`
	NoPing  bool        `json:"no_ping,omitempty"` // read the exporter even if the machine does not answer ICMP

	NeedsAllRules bool `json:"-"` // a rule without a number is an error of the exporter, instead of being left out

	// dns, with Expect for the records as text, one a line
	Query     string `json:"query,omitempty"`      // name asked for, with its last dot
	QueryType string `json:"query_type,omitempty"` // empty: A
	RCode     string `json:"rcode,omitempty"`      // accepted; empty: NOERROR
	Transport string `json:"transport,omitempty"`  // udp or tcp; empty: udp
	Recurse   bool   `json:"recurse,omitempty"`    // RD is set

	// grpc
	Service string `json:"service,omitempty"` // the service to ask about; empty: the whole server
	TLS     bool   `json:"tls,omitempty"`     // node_exporter too

	// exec
	Command []string `json:"command,omitempty"` // without a shell; a machine runs it only if its own configuration has the same

	// agent
	MaxAge time.Duration `json:"max_age_ns,omitempty"` // how long a report counts; 0 only in a placeholder, see SilenceMeansDown

	// tcp, tls, and without Greeting udp
	Greeting string `json:"greeting,omitempty"` // regular expression (RE2) that the endpoint's first bytes must match before Send is written
	Send     string `json:"send,omitempty"`     // bytes written after connecting
	Expect   string `json:"expect,omitempty"`   // regular expression (RE2) that the first MaxBody bytes read must match

	// For binary protocols, since JSON and regular expressions only know UTF-8.
	SendHex   string `json:"send_hex,omitempty"`   // instead of Send
	ExpectHex string `json:"expect_hex,omitempty"` // instead of Expect: it is matched against the answer in hexadecimal

	StartTLS string `json:"starttls,omitempty"` // tls: the protocol that asks for the handshake, such as smtp; empty: none

	ProxyProtocol ProxyProtocol `json:"proxy_protocol,omitempty"` // http, https, tcp, tls and grpc: how each connection begins; empty: without it

	// UnknownIfSilent is `on_error: unknown` of an http, https, grpc or dns check that asks a monitor. See ExcusesFailure.
	UnknownIfSilent bool `json:"unknown_if_silent,omitempty"`

	// Where to read the path with its query, the data, and what is sent, instead of Path, Data and Send.
	PathFrom SecretSource `json:"path_from,omitempty"`
	DataFrom SecretSource `json:"data_from,omitempty"`
	SendFrom SecretSource `json:"send_from,omitempty"`

	// icmp
	Count int     `json:"count,omitempty"` // echo requests in one probe, 1 to MaxCount; 0: 1; or connections, of which the first that succeeds is used
	Loss  float64 `json:"loss,omitempty"`  // down if this share of the requests is lost, 0 to 1; 0: only if all are lost
}

// OnError says what a failure of a check's exporter, command or agent means for the endpoint.
type OnError string

// The values of the key `on_error`.
const (
	OnErrorDefault OnError = "" // down for a command; unknown for an exporter or an agent, also if that is written
	OnErrorDown    OnError = "down"
	OnErrorUnknown OnError = "unknown" // only for a command, whose exit codes are then those of a monitoring plugin
)

// FailsOnError reports whether a failure of the check's exporter, command or agent means that the endpoint is down.
func (c *Check) FailsOnError() bool {
	return c.OnError == OnErrorDown || c.OnError == OnErrorDefault && c.Kind == KindExec
}

// Bounds of a check.
const (
	DefaultMaxBody = 64 << 10 // bytes read of an answer by default
	LimitMaxBody   = 4 << 20  // largest MaxBody
	NoBody         = -1       // as MaxBody of http and https: only the header is read
	MaxCount       = 20       // echo requests in one probe
	MaxData        = 4 << 10  // bytes of a request's body
	MaxSend        = 4 << 10  // bytes written after connecting
)

// OnlyConnects reports whether a TCP check sends and reads nothing.
func (c *Check) OnlyConnects() bool {
	return c.Greeting == "" && !c.Sends() && c.Expect == "" && c.ExpectHex == "" && c.ProxyProtocol == ""
}

// Sends reports whether the check has Send in one of its forms.
func (c *Check) Sends() bool { return c.Send != "" || c.SendFrom != "" || c.SendHex != "" }

// SendsFrom reports whether each vantage reads a part of the request from a SecretSource. Auth does not count.
func (c *Check) SendsFrom() bool {
	return c.PathFrom != "" || c.DataFrom != "" || c.SendFrom != "" || slices.ContainsFunc(c.Header, func(h Header) bool { return h.From != "" })
}

// SentTextProblem says why a text from a SecretSource cannot be sent, or returns "". key is path, data, send or header.
func SentTextProblem(key, text string) string {
	most := MaxSend
	switch {
	case key == "path" && (!strings.HasPrefix(text, "/") || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r == 0x7f || r == '#' })):
		return "is not a path: want one line such as /health?token=…, with %20 for a blank"
	case key == "header" && strings.ContainsFunc(text, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }):
		return "has a control character; a header field is one line"
	case key == "data":
		most = MaxData
	}
	if len(text) > most {
		return fmt.Sprintf("is longer than %d bytes", most)
	}
	return ""
}

// maxDescribed limits how much of a command Describe shows, in bytes.
const maxDescribed = 80

// Describe says in one line what the check asks. A check without a name gets this as its name. It may contain secrets: see Shown.
func (c Check) Describe() string {
	if len(c.Command) > 0 {
		return text.Truncate(string(c.Kind)+" "+strings.Join(c.Command, " "), maxDescribed)
	}
	s := string(c.Kind) + "://{}"
	if c.Port != 0 {
		s += ":" + strconv.Itoa(int(c.Port))
	}
	s += c.Path
	for _, asked := range []string{c.Query, c.Service} {
		if asked != "" {
			s += "/" + asked
		}
	}
	if c.QueryType != "" && c.QueryType != "A" {
		s += " " + c.QueryType
	}
	if c.PathFrom != "" {
		s += " path " + string(c.PathFrom)
	}
	if c.Host != "" {
		s += " host " + c.Host
	}
	return s
}

// WithHost returns the check with host instead of a placeholder in Host and ServerName.
func (c *Check) WithHost(placeholder, host string) *Check {
	if placeholder == "" || c.Host != placeholder && c.ServerName != placeholder {
		return c
	}
	out := *c
	for _, name := range []*string{&out.Host, &out.ServerName} {
		if *name == placeholder {
			*name = host
		}
	}
	return &out
}

// ShownName returns the name for all output. The name of an unnamed check contains its path or its arguments.
func (c *Check) ShownName() string { return text.HideCheckName(c.Name) }

// Shown returns the check with its secrets hidden.
func (c Check) Shown() Check {
	c.Header, c.ExpectHeader, c.JSON = slices.Clone(c.Header), slices.Clone(c.ExpectHeader), slices.Clone(c.JSON)
	for _, t := range c.Texts() {
		*t = text.HideVariables(*t)
	}
	c.Name, c.Path, c.Command = c.ShownName(), text.HidePath(c.Path), text.HideCommand(c.Command)
	for _, sent := range []*string{&c.Data, &c.Send, &c.SendHex} {
		if *sent != "" {
			*sent = text.Hidden
		}
	}
	for i, h := range c.Header {
		c.Header[i].Value = text.HideHeader(h.Name, h.Value)
	}
	return c
}

// Texts returns the places of the free texts that the check sends or expects, and that Shown does not hide as a whole.
// A variable with the name of a secret is hidden in them.
func (c *Check) Texts() []*string {
	texts := []*string{&c.Path, &c.Body, &c.BodyNot, &c.Greeting, &c.Expect}
	for _, fields := range [][]Header{c.Header, c.ExpectHeader} {
		for i := range fields {
			texts = append(texts, &fields[i].Value)
		}
	}
	for i := range c.JSON {
		texts = append(texts, &c.JSON[i].Want)
	}
	return texts
}

// Secrets lists the secrets that Shown hides, to find them in an endpoint's answers.
func (c *Check) Secrets() []string {
	out := c.EvidentSecrets()
	for _, t := range c.Texts() {
		out = append(out, text.SecretsOfVariables(*t)...)
	}
	return out
}

// EvidentSecrets is Secrets without the values of variables, which not every process knows. Use it for decisions.
func (c *Check) EvidentSecrets() []string {
	var out []string
	for _, sent := range []string{c.Data, c.Send, c.SendHex} {
		if sent = strings.TrimSpace(sent); sent != "" {
			out = append(out, sent)
		}
	}
	out = append(out, text.SecretsInPath(c.Path)...)
	out = append(out, text.SecretsInCommand(c.Command)...)
	for _, h := range c.Header {
		if text.HeaderLooksSecret(h.Name, h.Value) {
			out = append(out, h.Value)
		}
	}
	return out
}

// Kind is the type of a check. internal/probe lists the kinds and has a function for each: see CheckKind.
type Kind string

// Kinds of checks.
const (
	KindHTTP  Kind = "http"
	KindHTTPS Kind = "https"
	KindTCP   Kind = "tcp"
	KindTLS   Kind = "tls"
	KindUDP   Kind = "udp"
	KindICMP  Kind = "icmp"

	KindNodeExporter Kind = "node_exporter" // metrics of a machine, from its Prometheus node_exporter
	KindDNS          Kind = "dns"           // a name server's answer
	KindGRPC         Kind = "grpc"          // grpc.health.v1
	KindExec         Kind = "exec"          // a command's exit code
	KindAgentCheck   Kind = "agent-check"   // HAProxy's agent-check
	KindAgent        Kind = "agent"         // not probed: the endpoint, or an agent for it, reports its status
)

// KindsWithConnectionCount are the kinds for which Check.Count is a number of connections.
var KindsWithConnectionCount = []Kind{KindTCP, KindTLS, KindHTTP, KindHTTPS, KindGRPC}

// CheckKind describes one kind of checks. internal/probe defines them; internal/config uses them to read, check and document the configuration.
type CheckKind struct {
	Kind   Kind
	Port   uint16 // the usual one; 0: the configuration has to say it
	NoPort bool   // the check connects to no port
	TLS    TLSUse
	NoURL  bool    // the check cannot be written as a URL
	Path   URLPath // what may follow the port in the URL
}

// TLSUse says whether checks of a kind use TLS.
type TLSUse int

// The uses of TLS.
const (
	NeverTLS  TLSUse = iota
	MaybeTLS         // with tls: true, or with an s at the end of the URL's scheme
	AlwaysTLS        // without a key tls
)

// URLPath says what may follow the port in the URL of a check.
type URLPath int

// The paths of URLs.
const (
	NoPath      URLPath = iota
	RequestPath         // Check.Path: path and query of an HTTP request
	QueryPath           // Check.Query: the name to ask a name server for; required
	ServicePath         // Check.Service: the name of a service
)

// Timing says how often a check probes, how long it waits, and how many results change an opinion.
type Timing struct {
	Interval     time.Duration `json:"interval_ns"`      // normal time between probes
	FastInterval time.Duration `json:"fast_interval_ns"` // while the opinion may be about to change
	SlowInterval time.Duration `json:"slow_interval_ns"` // for targets that have been down for SlowAfter, or are disabled; 0: that of DefaultTiming; never shorter than Interval
	Timeout      time.Duration `json:"timeout_ns"`       // total, from the first packet to the last byte
	Fall         int           `json:"fall"`             // failures that make a target down; at least 1
	Rise         int           `json:"rise"`             // successes in a row that bring it up; at least 1
	OK           int           `json:"ok"`               // successes in a row after which earlier failures do not count; at least 1
}

// SlowAfter is how long a target must be down before it is probed only every SlowInterval.
const SlowAfter = 10 * time.Minute

// DefaultTiming is the timing of a check without its own.
func DefaultTiming() Timing {
	return Timing{
		Interval: 10 * time.Second, FastInterval: time.Second, SlowInterval: 30 * time.Second, Timeout: 3 * time.Second,
		Fall: 3, Rise: 2, OK: 3,
	}
}

// Verify says how the certificate of an endpoint is checked.
type Verify string

// The ways to check a certificate.
const (
	VerifyStrict Verify = "strict" // trusted by the system's roots, or those of Check.CA, and valid for the host name
	VerifyCA     Verify = "ca"     // trusted, for any host name
	VerifyNone   Verify = "none"   // not checked, except for CertDays
)

// ProxyProtocol is a version of the PROXY protocol, with which a proxy tells a server who its client is.
type ProxyProtocol string

// Versions of the PROXY protocol.
const (
	ProxyV1 ProxyProtocol = "v1" // one line of text
	ProxyV2 ProxyProtocol = "v2" // binary
)

// StatusRange is an inclusive range of HTTP status codes.
type StatusRange struct {
	From int `json:"from"`
	To   int `json:"to"`
}

func (r StatusRange) String() string {
	if r.From == r.To {
		return strconv.Itoa(r.From)
	}
	return fmt.Sprintf("%d-%d", r.From, r.To)
}

// Header is a header field that is sent in an HTTP request or expected in the answer.
type Header struct {
	Name  string       `json:"name"`
	Value string       `json:"value"`          // of an expected field a regular expression (RE2); empty: any value
	From  SecretSource `json:"from,omitempty"` // of a sent field: where to read the value, instead of Value
}

// SecretSource says where a machine reads a secret or a certificate: file:PATH, env:NAME or credential:NAME (of systemd). Checks contain only
// the source, never the secret. A machine reads only sources that its own configuration names.
type SecretSource string

// Auth is the authentication of an HTTP request or a gRPC call. The zero value means none.
type Auth struct {
	User   string       `json:"user,omitempty"` // with Secret the password: Basic (RFC 7617); without a user: Bearer (RFC 6750)
	Secret SecretSource `json:"secret,omitempty"`
}

// DefaultDrainHeader is the header field by which an endpoint announces in an HTTP answer that it drains.
const DefaultDrainHeader = "Rota-Drain"

// CheckSet stores equal checks only once. The zero value is empty.
type CheckSet struct {
	of map[string]*Check // by name and key
}

// Share returns the check in the set that equals c, and adds c if there is none. The result must not be changed.
func (s *CheckSet) Share(c Check) *Check {
	if s.of == nil {
		s.of = map[string]*Check{}
	}
	as := c.Name + "\x00" + c.Key()
	if s.of[as] == nil {
		s.of[as] = &c
	}
	return s.of[as]
}

// Connects reports whether the check opens a connection, so that it can find a dead machine closed: see IsClosed.
func (c *Check) Connects() bool {
	switch c.Kind {
	case KindICMP, KindUDP, KindDNS, KindExec, KindAgent:
		return false
	}
	return true
}
