package probe

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/rota-dns/rota/internal/rota"
)

// Limits in bytes: the name of the service in a request, and the response.
const (
	maxService = 255
	maxCall    = 64 << 10
)

var grpcKind = kind{
	CheckKind: rota.CheckKind{Kind: rota.KindGRPC, TLS: rota.MaybeTLS, Path: rota.ServicePath},
	probe:     probeGRPC, needsTCP: true, prepare: prepareGRPC,
}

func prepareGRPC(plan *compiledCheck) error {
	c := &plan.check
	switch err := validateAuth(c); {
	case err != nil:
		return err
	case len(c.Service) > maxService || !utf8.ValidString(c.Service):
		return fmt.Errorf("service: want at most %d bytes of text", maxService)
	case c.Auth.Secret != "" && !c.TLS:
		return errors.New("auth: credentials for a gRPC server are sent only over TLS; set tls: true")
	}
	return nil
}

// probeGRPC calls grpc.health.v1.Health/Check once, on a connection of its own. It sends no grpc-timeout: closing the
// connection at the deadline ends the call.
func probeGRPC(ctx context.Context, r *run) finding {
	c := &r.plan.check
	auth, bad := r.authorization()
	if bad != nil {
		return *bad
	}
	conn, tcp, release, bad := r.openConn(ctx, c.TLS)
	if bad != nil {
		return *bad
	}
	defer func() { release(); _ = tcp.Close() }()
	fields := []rota.Header{
		{Name: "Host", Value: cmp.Or(r.plan.host, r.plan.serverName, addressHost(r.addr, c.Port, c.TLS))},
		{Name: "Content-Type", Value: "application/grpc"},
		{Name: "User-Agent", Value: r.p.userAgent},
		{Name: "TE", Value: "trailers"},
	}
	if auth != "" {
		fields = append(fields, rota.Header{Name: "Authorization", Value: auth})
	}
	r.trace.Sent = escape([]byte(healthMethod+" service "+strconv.Quote(c.Service)), maxHead)
	s := r.requestStream(conn, httpRequest{tls: c.TLS, method: http.MethodPost, path: healthMethod, data: healthRequest(c.Service)}, fields, maxCall)
	a := grpcResponseOf(s)
	for name, value := range a.fields {
		a.fields[name] = string(r.secrets.redact([]byte(value)))
	}
	shown := a
	shown.message = r.secrets.redact(a.message)
	r.trace.Received, r.trace.ReceivedSize = escape([]byte(shown.String()), maxHead), len(a.message)
	switch {
	case s.err != nil:
		return r.secrets.withoutSecrets(r.classifyResponse(ctx, s.httpResponse), s.httpResponse)
	case len(a.message) == maxCall:
		return down(rota.ClassProtocol, "body: no end within %d bytes", maxCall)
	}
	return r.plan.judgeCall(a)
}

const healthMethod = "/grpc.health.v1.Health/Check"

// healthRequest returns the body of a call: the length prefix and a HealthCheckRequest.
func healthRequest(service string) string {
	var message []byte
	if service != "" {
		message = protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), service)
	}
	return string(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...))
}

// grpcResponse is the response to a call, with the fields of headers and trailers.
type grpcResponse struct {
	status  int
	fields  map[string]string // by name in lower case; of equal names the last
	message []byte
}

// grpcResponseOf converts an HTTP/2 response.
func grpcResponseOf(s *http2Stream) grpcResponse {
	a := grpcResponse{s.status, map[string]string{}, s.body}
	for _, h := range []http.Header{s.header, s.trailer} {
		for name, values := range h {
			a.fields[strings.ToLower(name)] = values[len(values)-1]
		}
	}
	if plain, err := url.PathUnescape(a.fields["grpc-message"]); err == nil && plain != "" {
		a.fields["grpc-message"] = plain
	}
	return a
}

// String returns the reply as a trace shows it.
func (a grpcResponse) String() string {
	var b strings.Builder
	if a.status != 0 {
		fmt.Fprintf(&b, ":status: %d\n", a.status)
	}
	for _, name := range []string{"content-type", "server", "grpc-status", "grpc-message"} {
		if v, ok := a.fields[name]; ok {
			fmt.Fprintf(&b, "%s: %s\n", name, v)
		}
	}
	if len(a.message) > 0 {
		fmt.Fprintf(&b, "%x\n", a.message)
	}
	return b.String()
}

// Status codes of gRPC that get a message of their own, and states of grpc/health/v1/health.proto.
const (
	grpcOK                = "0"
	grpcNotFound          = "5"
	grpcPermissionDenied  = "7"
	grpcResourceExhausted = "8" // like 429 of HTTP
	grpcUnimplemented     = "12"
	grpcUnavailable       = "14" // like 503 of HTTP
	grpcUnauthenticated   = "16"

	healthServing = 1
)

// healthStates are the names of the states, by number.
var healthStates = []string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}

// judgeCall turns a reply into a finding. Only SERVING is up.
func (p *compiledCheck) judgeCall(a grpcResponse) finding {
	what := "the server"
	if service := p.check.Service; service != "" {
		what = "service " + strconv.Quote(service)
	}
	status, said := a.fields["grpc-status"]
	message := a.fields["grpc-message"]
	if message != "" {
		message = ": " + message
	}
	switch {
	case a.status != http.StatusOK:
		return badStatus(a.status, a.fields["retry-after"] != "", "call: HTTP status %d, want 200 of a gRPC server", a.status)
	case !strings.HasPrefix(a.fields["content-type"], "application/grpc"):
		return down(rota.ClassProtocol, "call: the answer is no gRPC (content-type %q)", a.fields["content-type"])
	case !said:
		return down(rota.ClassProtocol, "call: the answer ends without grpc-status")
	case status == grpcNotFound:
		return down(rota.ClassSaid, "%s is not known to the server; ask for one that it registers, or leave service out", what)
	case status == grpcUnimplemented:
		return down(rota.ClassProtocol, "the server does not implement grpc.health.v1.Health%s", message)
	case status == grpcUnauthenticated, status == grpcPermissionDenied:
		return down(rota.ClassStatus, "the server refuses the call (grpc-status %s); see auth of the check%s", status, message)
	case status == grpcResourceExhausted:
		return badStatus(http.StatusTooManyRequests, false, "grpc-status %s%s", status, message)
	case status == grpcUnavailable:
		return badStatus(http.StatusServiceUnavailable, false, "grpc-status %s%s", status, message)
	case status != grpcOK:
		return down(rota.ClassStatus, "grpc-status %s%s", status, message)
	}
	state, err := healthState(a.message)
	switch {
	case err != nil:
		return down(rota.ClassProtocol, "call: %v", err)
	case state == healthServing:
		return up("%s is SERVING", what)
	case state < uint64(len(healthStates)):
		return down(rota.ClassSaid, "%s is %s", what, healthStates[state])
	}
	return down(rota.ClassSaid, "%s is in state %d", what, state)
}

// healthState parses the body of a response: the length prefix and a HealthCheckResponse.
func healthState(b []byte) (uint64, error) {
	const prefix = 5
	if len(b) < prefix || uint64(binary.BigEndian.Uint32(b[1:])) != uint64(len(b)-prefix) {
		return 0, errors.New("the answer is not one whole message")
	}
	if b[0] != 0 {
		return 0, errors.New("the answer is compressed, which was not requested")
	}
	state := uint64(0)
	for b = b[prefix:]; len(b) > 0; {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return 0, errors.New("the message is malformed")
		}
		b = b[n:]
		if field == 1 && kind == protowire.VarintType {
			state, n = protowire.ConsumeVarint(b)
		} else {
			n = protowire.ConsumeFieldValue(field, kind, b)
		}
		if n < 0 {
			return 0, errors.New("the message is malformed")
		}
		b = b[n:]
	}
	return state, nil
}
