package probe

import (
	"bytes"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// httpRequest is one request of an HTTP check: the first one, or one after a redirect.
type httpRequest struct {
	tls         bool
	method      string
	host        string // value of Host; empty: the endpoint's address
	path        string // with the query
	data        string // the body
	auth        string // value of Authorization; empty: none
	crossOrigin bool   // after a redirect to another scheme or name: secrets are not sent
	cacheable   bool   // differs between targets only in Host
}

func (p httpRequest) hostHeader(addr netip.Addr, port uint16) string {
	if p.host != "" {
		return p.host
	}
	return addressHost(addr, port, p.tls)
}

// addressHost returns the Host header for an endpoint that has no name.
func addressHost(addr netip.Addr, port uint16, tls bool) string {
	return string(appendHost(nil, addr, port, tls))
}

// appendHost appends the same to b. The zone of an address has a meaning only on this machine and is left out (RFC 6874
// §1).
func appendHost(b []byte, addr netip.Addr, port uint16, tls bool) []byte {
	if addr = addr.WithZone(""); port != defaultPort(tls) {
		return netip.AddrPortFrom(addr, port).AppendTo(b)
	}
	if addr.Is4() {
		return addr.AppendTo(b)
	}
	return append(addr.AppendTo(append(b, '[')), ']')
}

func defaultPort(tls bool) uint16 {
	if tls {
		return 443
	}
	return 80
}

// methods are the allowed ones, and whether their requests have a body. Probes are repeated every few seconds, so
// DELETE is not allowed. CONNECT opens tunnels, and TRACE returns credentials.
var methods = map[string]bool{
	http.MethodGet: false, http.MethodHead: false, http.MethodOptions: false,
	http.MethodPost: true, http.MethodPut: true, http.MethodPatch: true,
}

func hasBody(method string) bool { return methods[method] }

// webSocketFields are required by RFC 6455 §4.1. The key is always the same, because no frame follows that it would protect.
var webSocketFields = []rota.Header{{Name: "Sec-WebSocket-Version", Value: "13"}, {Name: "Sec-WebSocket-Key", Value: "cm90YSBoZWFsdGhjaGVjaw=="}}

func asksForWebSocket(h rota.Header) bool {
	return strings.EqualFold(h.Name, "Upgrade") && strings.EqualFold(h.Value, "websocket")
}

// headerFields returns the fields of a request, Host first. Accept-Encoding asks for an uncompressed response.
func (r *run) headerFields(p httpRequest) []rota.Header {
	fields := make([]rota.Header, 1, len(r.plan.check.Header)+6)
	fields[0] = rota.Header{Name: "Host", Value: p.hostHeader(r.addr, r.plan.check.Port)}
	defaults := []rota.Header{
		{Name: "User-Agent", Value: r.p.userAgent},
		{Name: "Accept", Value: "*/*"},
		{Name: "Accept-Encoding", Value: "identity"},
	}
	if slices.ContainsFunc(r.plan.check.Header, asksForWebSocket) {
		defaults = append(defaults, webSocketFields...)
	}
	for _, d := range defaults {
		if !slices.ContainsFunc(r.plan.check.Header, func(h rota.Header) bool { return strings.EqualFold(h.Name, d.Name) }) {
			fields = append(fields, d)
		}
	}
	for _, h := range r.plan.check.Header {
		switch strings.ToLower(h.Name) {
		case "host":
			fields[0].Value = h.Value
			continue
		case "connection", "content-length", "transfer-encoding":
			continue // these belong to the connection, which the probe controls
		}
		if p.crossOrigin && (h.From != "" || text.SecretName(h.Name)) {
			continue
		}
		fields = append(fields, h)
	}
	if p.auth != "" {
		fields = append(fields, rota.Header{Name: "Authorization", Value: p.auth})
	}
	if hasBody(p.method) {
		fields = append(fields, rota.Header{Name: "Content-Length", Value: strconv.Itoa(len(p.data))})
	}
	return fields
}

func (r *run) encodeRequest(p httpRequest) []byte {
	b := make([]byte, 0, 512)
	add := func(words ...string) {
		for _, w := range words {
			b = append(b, w...)
		}
	}
	add(p.method, " ", p.path, " HTTP/1.1\r\n")
	for _, f := range r.headerFields(p) {
		add(f.Name, ": ", f.Value, "\r\n")
	}
	if r.plan.check.Upgrade {
		add("Connection: Upgrade\r\n")
	} else if !r.mayKeepConn() {
		add("Connection: close\r\n")
	}
	add("\r\n", p.data)
	return b
}

// requestTemplate is a request without its Host value, for all targets of a check, and its form for traces.
type requestTemplate struct {
	before, after           []byte
	shownBefore, shownAfter string
	note                    string // of the step "request"
}

// requestTemplates has one template for connections that end with the response, and one for those that stay open.
type requestTemplates [2]atomic.Pointer[requestTemplate]

// buildRequest returns the request to send and the note of its step, and stores the request in the trace.
func (r *run) buildRequest(p httpRequest) (request []byte, note string) {
	if !p.cacheable {
		request = r.encodeRequest(p)
		r.trace.Sent, r.trace.template = shownHead(r.secrets.redact(request)), nil
		return request, r.secrets.requestLine(p)
	}
	i := 0
	if r.mayKeepConn() {
		i = 1
	}
	w := r.plan.requests[i].Load()
	if w == nil {
		w = r.newTemplate(p)
		r.plan.requests[i].Store(w)
	}
	request = append(r.buffer[:0], w.before...)
	if r.trace.template, r.trace.host = w, p.host; p.host != "" {
		request = append(request, p.host...)
	} else {
		request = appendHost(request, r.addr, r.plan.check.Port, p.tls)
	}
	return append(request, w.after...), w.note
}

// newTemplate splits a request at its Host value. Host is the first field, and nothing before it needs escaping.
func (r *run) newTemplate(p httpRequest) *requestTemplate {
	const field = "\r\nHost: "
	p.host = "-" // any value
	request := r.encodeRequest(p)
	at := bytes.Index(request, []byte(field)) + len(field)
	behind := at + len(p.host)
	shown := shownHead(r.secrets.redact(request))
	shownAt := strings.Index(shown, "\nHost: ") + len("\nHost: ")
	return &requestTemplate{
		before: request[:at], after: request[behind:],
		shownBefore: shown[:shownAt], shownAfter: shown[shownAt+len(p.host):],
		note: escape([]byte(r.secrets.requestLine(p)), maxHead),
	}
}

// requestLine returns method and path for a trace, without secrets.
func (secrets secretPatterns) requestLine(p httpRequest) string {
	return p.method + " " + secrets.redactedPath(p.path)
}

// redactedPath returns a path without secrets. Known secrets are replaced first: HidePath may hide a part of one, and
// then the rest would not be found.
func (secrets secretPatterns) redactedPath(path string) string {
	return text.HidePath(string(secrets.redact([]byte(path))))
}

// hiddenText replaces sent data in a trace. Any part of it may be a secret.
func hiddenText(sent string) string { return fmt.Sprintf("%s (%d bytes)", text.Hidden, len(sent)) }
