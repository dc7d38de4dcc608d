package probe

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits of an HTTP/2 response. Its headers and trailers have the limits of HTTP/1.1, compressed and uncompressed.
const (
	maxFrame       = 16 << 10 // bytes of a frame: the default that every peer accepts (RFC 9113 §4.2)
	maxOtherFrames = 256      // frames without a part of the response: settings, pings, empty data
	defaultWindow  = 64<<10 - 1
)

var (
	errStreamReset = errors.New("stream ended by the target")
	errOtherFrames = fmt.Errorf("more than %d frames without data", maxOtherFrames)
	errNotHTTP2    = errors.New("the target does not speak HTTP/2")
)

// exchangeHTTP2 sends p over HTTP/2 (RFC 9113) on a new connection with one stream. golang.org/x/net encodes and
// decodes frames and HPACK. Its client is not used: it starts goroutines, and it has no limits for all bytes and
// frames.
func (r *run) exchangeHTTP2(c net.Conn, p httpRequest) httpResponse {
	fields := r.headerFields(p)
	r.trace.Sent = shownHead(r.secrets.redact(formatHead(p.method+" "+p.path+" HTTP/2", fields)))
	return r.requestStream(c, p, fields, r.plan.maxBody).httpResponse
}

// requestStream sends p with the given fields, Host first, and reads the response.
func (r *run) requestStream(c net.Conn, p httpRequest, fields []rota.Header, maxBody int) *http2Stream {
	done := r.begin("request")
	_, err := c.Write(encodeHTTP2Request(p, fields, maxBody))
	done(r.secrets.requestLine(p))
	if err != nil && timedOut(err) {
		return &http2Stream{httpResponse: httpResponse{err: err, unsent: true}}
	}
	sent, came := time.Now(), time.Time{}
	s := readHTTP2Response(c, p.method, maxBody, func() { came = time.Now() })
	r.recordResponse(sent, came, s.httpResponse)
	return s
}

// encodeHTTP2Request returns everything that is sent: the preface and the request. Flow control is never needed:
// rota.MaxData is less than every server's first window, and the window that is opened here has room for the whole
// response.
func encodeHTTP2Request(p httpRequest, fields []rota.Header, maxBody int) []byte {
	var head, out bytes.Buffer
	pack := hpack.NewEncoder(&head)
	field := func(name, value string) {
		_ = pack.WriteField(hpack.HeaderField{Name: name, Value: value, Sensitive: text.SecretName(name)})
	}
	scheme := "http"
	if p.tls {
		scheme = "https"
	}
	field(":method", p.method)
	field(":scheme", scheme)
	field(":authority", fields[0].Value)
	field(":path", p.path)
	for _, f := range fields[1:] {
		switch name := strings.ToLower(f.Name); { // RFC 9113 §8.2.2
		case name == "keep-alive", name == "proxy-connection", name == "upgrade", name == "te" && f.Value != "trailers":
		default:
			field(name, f.Value)
		}
	}
	f := http2.NewFramer(&out, nil)
	out.WriteString(http2.ClientPreface)
	_ = f.WriteSettings(
		http2.Setting{ID: http2.SettingEnablePush, Val: 0},
		http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(maxBody + defaultWindow)},
		http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: maxHTTPHead},
	)
	if maxBody > 0 {
		_ = f.WriteWindowUpdate(0, uint32(maxBody))
	}
	block := head.Bytes()
	first := block[:min(len(block), maxFrame)]
	block = block[len(first):]
	_ = f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: first, EndHeaders: len(block) == 0, EndStream: p.data == ""})
	for len(block) > 0 {
		next := block[:min(len(block), maxFrame)]
		block = block[len(next):]
		_ = f.WriteContinuation(1, len(block) == 0, next)
	}
	if p.data != "" {
		_ = f.WriteData(1, true, []byte(p.data))
	}
	return out.Bytes()
}

// formatHead returns the head of an HTTP/2 message in the form of HTTP/1.1, for a trace.
func formatHead(first string, fields []rota.Header) []byte {
	var b bytes.Buffer
	b.WriteString(first + "\r\n")
	for _, f := range fields {
		if b.Len() > maxHead {
			break
		}
		b.WriteString(f.Name + ": " + f.Value + "\r\n")
	}
	return b.Bytes()
}

// http2Stream is a response that is being read.
type http2Stream struct {
	httpResponse
	in          *headReader
	frames      *http2.Framer // reads from in, writes to c
	method      string
	maxBody     int
	trailer     http.Header
	interim     int
	otherFrames int
	length      int64 // Content-Length; -1: none
	received    int64 // bytes of the body, also those not kept
	ended       bool
}

// readHTTP2Response reads the response to a request of method. It calls begun at the first byte.
func readHTTP2Response(c net.Conn, method string, maxBody int, begun func()) *http2Stream {
	in := &headReader{r: c, left: maxHTTPHead, maxKept: len("HTTP/")}
	br := bufio.NewReaderSize(in, 4<<10)
	s := &http2Stream{in: in, method: method, maxBody: maxBody, length: -1}
	if _, s.err = br.Peek(1); s.err != nil {
		return s
	}
	s.started = true
	begun()
	s.frames = http2.NewFramer(c, br)
	s.frames.SetMaxReadFrameSize(maxFrame)
	s.frames.ReadMetaHeaders = hpack.NewDecoder(4<<10, nil)
	s.frames.MaxHeaderListSize = maxHTTPHead
	for first := true; s.err == nil && !s.ended && (!s.headComplete || len(s.body) < maxBody); first = false {
		if s.headComplete {
			in.left = maxHTTPHead // a new limit for each frame and its continuations
		}
		frame, err := s.frames.ReadFrame()
		switch {
		case err != nil:
			s.err = s.classifyReadError(frame, err, first)
		case first && frame.Header().Type != http2.FrameSettings:
			s.err = errNotHTTP2
		default:
			s.err = s.handleFrame(frame)
		}
	}
	kept := int64(len(s.body))
	s.truncated = s.received > kept || !s.ended && s.length != kept
	return s
}

// classifyReadError says why reading the next frame failed.
func (s *http2Stream) classifyReadError(frame http2.Frame, err error, first bool) error {
	head, _ := frame.(*http2.MetaHeadersFrame)
	_, network := errors.AsType[net.Error](err)
	switch detail := s.frames.ErrorDetail(); {
	case s.in.exceeded, head != nil && head.Truncated:
		return errHeadTooLarge
	case network:
		return err
	case first || string(s.in.kept) == "HTTP/":
		return errNotHTTP2
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return io.ErrUnexpectedEOF
	case detail != nil:
		return fmt.Errorf("HTTP/2: %s", strings.TrimPrefix(detail.Error(), "http2: "))
	}
	return fmt.Errorf("HTTP/2: %s", strings.TrimPrefix(err.Error(), "http2: "))
}

func (s *http2Stream) handleFrame(frame http2.Frame) error {
	h := frame.Header()
	if h.StreamID > 1 || h.Type == http2.FramePushPromise {
		return errors.New("HTTP/2: frames of a stream that was not opened")
	}
	switch f := frame.(type) {
	case *http2.MetaHeadersFrame:
		return s.handleHead(f)
	case *http2.DataFrame:
		return s.handleData(f)
	case *http2.RSTStreamFrame:
		return fmt.Errorf("%w (%v)", errStreamReset, f.ErrCode)
	case *http2.GoAwayFrame:
		if f.LastStreamID < 1 || f.ErrCode != http2.ErrCodeNo {
			return fmt.Errorf("%w (GOAWAY, %v)", errStreamReset, f.ErrCode)
		}
	case *http2.SettingsFrame:
		if !f.IsAck() {
			return s.afterReply(s.frames.WriteSettingsAck())
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			return s.afterReply(s.frames.WritePing(true, f.Data))
		}
	}
	return s.countOtherFrame()
}

// afterReply handles the error of an acknowledgement. Only a timeout matters: the server may have sent everything and
// closed.
func (s *http2Stream) afterReply(err error) error {
	if err != nil && timedOut(err) {
		return err
	}
	return s.countOtherFrame()
}

// countOtherFrame counts a frame without a part of the response.
func (s *http2Stream) countOtherFrame() error {
	if s.otherFrames++; s.otherFrames > maxOtherFrames {
		return errOtherFrames
	}
	return nil
}

func (s *http2Stream) handleHead(f *http2.MetaHeadersFrame) error {
	switch {
	case f.Truncated:
		return errHeadTooLarge
	case s.headComplete && (!f.StreamEnded() || len(f.PseudoFields()) > 0):
		return errors.New("HTTP/2: second headers that are no trailers")
	case s.headComplete:
		s.trailer = http.Header{}
		for _, h := range f.RegularFields() {
			s.trailer.Add(h.Name, h.Value)
		}
		return s.end(true)
	}
	status, err := strconv.ParseUint(f.PseudoValue("status"), 10, 16)
	if err != nil || status < 100 || status > 999 || status == http.StatusSwitchingProtocols || len(f.PseudoFields()) != 1 {
		return errors.New("HTTP/2: an answer without a valid :status")
	}
	if status < 200 {
		if s.interim++; s.interim > maxInterim {
			return errInterim
		}
		if f.StreamEnded() {
			return errors.New("HTTP/2: nothing after an informational answer")
		}
		return nil
	}
	s.header = http.Header{}
	var fields []rota.Header
	for _, h := range f.RegularFields() {
		s.header.Add(h.Name, h.Value)
		fields = append(fields, rota.Header{Name: h.Name, Value: h.Value})
	}
	lengths := s.header.Values("Content-Length")
	if len(lengths) > 0 && s.method != http.MethodHead && status != http.StatusNoContent && status != http.StatusNotModified {
		n, err := strconv.ParseUint(lengths[0], 10, 63)
		if err != nil || len(lengths) > 1 {
			return errors.New("HTTP/2: malformed content-length")
		}
		s.length = int64(n)
	}
	s.status, s.headComplete = int(status), true
	s.head = formatHead("HTTP/2 "+strconv.Itoa(s.status), fields)
	return s.end(f.StreamEnded())
}

// end stores whether the stream has ended, and compares the length of the body with Content-Length (RFC 9113 §8.1.1).
func (s *http2Stream) end(ended bool) error {
	s.ended = ended
	if s.length >= 0 && (s.received > s.length || ended && s.received < s.length) {
		return fmt.Errorf("HTTP/2: %d bytes where content-length says %d", s.received, s.length)
	}
	return nil
}

func (s *http2Stream) handleData(f *http2.DataFrame) error {
	if !s.headComplete {
		return errors.New("HTTP/2: data before the head")
	}
	data := f.Data()
	s.body = append(s.body, data[:min(len(data), s.maxBody-len(s.body))]...)
	s.received += int64(len(data))
	if len(data) == 0 && !f.StreamEnded() {
		return s.countOtherFrame()
	}
	return s.end(f.StreamEnded())
}
