package probe

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Limits of an HTTP response.
const (
	maxHTTPHead  = 64 << 10 // bytes of all heads of one response, with informational ones
	maxInterim   = 8        // informational responses (1xx) before the final one
	maxRedirects = 10
)

var (
	errHeadTooLarge = errors.New("head larger than 64 KiB")
	errInterim      = fmt.Errorf("more than %d informational answers", maxInterim)
)

// httpResponse is an HTTP response, perhaps incomplete.
type httpResponse struct {
	status       int
	header       http.Header // nil: the fields are in head, which is complete
	head         []byte      // as received, at most maxHead bytes
	body         []byte      // at most maxBody bytes
	decoded      []byte      // body in UTF-8, if it declares another charset and patterns search it
	started      bool        // at least one byte was received
	headComplete bool        // the whole head was received
	unsent       bool        // the request could not be sent completely
	truncated    bool        // the body may be longer than the bytes in body
	damaged      bool        // the body is only the part of the gzip data before an error
	unpacked     bool        // body is no longer compressed
	complete     bool        // everything was received, and nothing follows it
	reusable     bool        // complete, and the connection stays open (RFC 9112 §9.3)
	err          error
}

// values returns the values of a header field, in order.
func (a *httpResponse) values(name string) []string {
	if a.header != nil {
		return a.header.Values(name)
	}
	var values []string
	for b, rest := a.head, []byte(nil); ; b = rest {
		var line []byte
		if line, rest, _ = bytes.Cut(b, []byte("\r\n")); len(line) == 0 {
			return values
		}
		if len(line) > len(name) && line[len(name)] == ':' && len(b) < len(a.head) && strings.EqualFold(string(line[:len(name)]), name) {
			values = append(values, string(bytes.Trim(line[len(name)+1:], " \t")))
		}
	}
}

// value returns the first value of a header field, or "".
func (a *httpResponse) value(name string) string {
	if vs := a.values(name); len(vs) > 0 {
		return vs[0]
	}
	return ""
}

// recordResponse adds the steps "first byte" and "body" to the trace.
func (r *run) recordResponse(sent, came time.Time, a httpResponse) {
	now := r.now()
	if !a.started {
		r.trace.addStep("first byte", sent, now, "none")
		came = now
	} else {
		r.trace.addStep("first byte", sent, came, "")
	}
	r.trace.addStep("body", came, now, r.plan.sizeNote(len(a.body)))
}

var bufioReaders = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 4<<10) }}

// readResponse reads the final HTTP/1.x response to a request of method. It calls begun at the first byte. The response
// is valid until buffer is used again.
func readResponse(c io.Reader, method string, maxBody int, buffer *responseBuffer, begun func()) httpResponse {
	a, stream := readSimpleResponse(c, method, maxBody, buffer, begun)
	if stream == nil {
		return a
	}
	a, in := readResponseHead(stream, method, func() {})
	if in == nil {
		return a
	}
	defer func() {
		in.buffered.Reset(nil)
		bufioReaders.Put(in.buffered)
	}()
	body, err := io.ReadAll(io.LimitReader(in, int64(maxBody)))
	a.body = body
	if err != nil && len(body) < maxBody {
		a.err = err
	}
	sized, hasLength := in.Reader.(*sizedReader)
	a.truncated = len(body) == maxBody && (!hasLength || sized.left > 0)
	a.complete = err == nil && len(body) < maxBody && in.buffered.Buffered() == 0
	a.reusable = a.complete && in.keepAlive
	return a
}

type responseBody struct {
	io.Reader
	buffered  *bufio.Reader // data that was read ahead
	keepAlive bool          // the server keeps the connection open
}

// readResponseHead reads heads until the final one, and returns the body that follows. The body is nil after an error,
// or if the protocol was switched.
func readResponseHead(c io.Reader, method string, begun func()) (httpResponse, *responseBody) {
	var a httpResponse
	in := &headReader{r: c, left: maxHTTPHead, maxKept: maxHead}
	br := bufioReaders.Get().(*bufio.Reader)
	br.Reset(in)
	fail := func(err error) (httpResponse, *responseBody) {
		a.head = in.kept
		switch {
		case in.exceeded:
			err = errHeadTooLarge
		case in.err != nil && in.err != io.EOF:
			err = in.err // the parser would take an incomplete line for a complete one
		}
		a.err = err
		return a, nil
	}
	if _, err := br.Peek(1); err != nil {
		return fail(err)
	}
	a.started = true
	begun()
	var version string
	for interim := 0; a.status < 200 && a.status != http.StatusSwitchingProtocols; interim++ {
		if interim > maxInterim {
			return fail(errInterim)
		}
		var err error
		if a.status, version, a.header, err = readHTTPHead(br); err != nil {
			return fail(err)
		}
	}
	size, err := bodySize(method, a.status, a.header)
	if err != nil {
		return fail(err)
	}
	a.headComplete, a.head = true, in.kept
	in.removeLimit() // the body has its own limit, chunkReader limits the framing, and the deadline the time
	if a.status == http.StatusSwitchingProtocols {
		return a, nil
	}
	closes := slices.ContainsFunc(listOf(a.header, "Connection"), func(w string) bool { return strings.EqualFold(w, "close") })
	return a, &responseBody{newBody(br, size), br, version == "1.1" && size != bodyUntilClose && !closes}
}

// headReader reads at most left bytes until removeLimit is called. It keeps the first of them.
type headReader struct {
	r         io.Reader
	left      int
	maxKept   int
	kept      []byte
	exceeded  bool
	unlimited bool
	err       error // of the last read
}

func (h *headReader) removeLimit() { h.unlimited = true }

func (h *headReader) Read(b []byte) (int, error) {
	if h.unlimited {
		return h.r.Read(b)
	}
	if h.left <= 0 {
		h.exceeded = true
		return 0, errHeadTooLarge
	}
	n, err := h.r.Read(b[:min(len(b), h.left)])
	h.err = err
	h.left -= n
	if room := h.maxKept - len(h.kept); room > 0 {
		h.kept = append(h.kept, b[:min(n, room)]...)
	}
	return n, err
}

// classifyResponse turns the error of a response into a finding.
func (r *run) classifyResponse(ctx context.Context, a httpResponse) finding {
	switch {
	case a.unsent:
		return r.classify(ctx, "request", a.err)
	case errors.Is(a.err, errStreamReset):
		return down(rota.ClassReset, "answer: %v", a.err)
	case errors.Is(a.err, errHeadTooLarge), errors.Is(a.err, errInterim):
		return down(rota.ClassProtocol, "answer: %v", a.err)
	case !a.started && errors.Is(a.err, io.EOF):
		return down(rota.ClassReset, "closed by the target before an answer")
	case a.headComplete && (errors.Is(a.err, io.EOF) || errors.Is(a.err, io.ErrUnexpectedEOF)) && ctx.Err() == nil:
		return down(rota.ClassProtocol, "body: the target closed before its end")
	case a.headComplete:
		return r.classify(ctx, "body", a.err)
	case a.started && (errors.Is(a.err, io.EOF) || errors.Is(a.err, io.ErrUnexpectedEOF)) && ctx.Err() == nil:
		return down(rota.ClassProtocol, "answer: cut off in the head")
	}
	return r.classify(ctx, "answer", a.err)
}

// Servers with small mistakes work for their clients, so they are not down: heads are read as browsers and curl read
// them, which accept more than RFC 9112 and net/http.

// readHTTPHead reads the status line and the fields of one response, with the empty line behind them.
func readHTTPHead(br *bufio.Reader) (status int, version string, fields http.Header, err error) {
	line, err := readHeadLine(br)
	if err != nil {
		return 0, "", nil, err
	}
	if status, version, err = parseStatusLine(line); err != nil {
		return 0, "", nil, err
	}
	fields = http.Header{}
	var name string
	var value []byte
	add := func() {
		if name != "" {
			fields[name] = append(fields[name], string(value))
		}
	}
	for {
		line, err := readHeadLine(br)
		switch {
		case err != nil && (err != io.EOF || line != ""):
			return 0, "", nil, err
		case line == "": // or the response ends without an empty line
			add()
			return status, version, fields, nil
		case strings.IndexByte(line, 0) >= 0:
			return 0, "", nil, fmt.Errorf("header line with a NUL byte: %q", cutText(line))
		case line[0] == ' ' || line[0] == '\t': // continues the line before (RFC 9112 §5.2)
			value = append(append(value, ' '), strings.Trim(line, " \t")...)
			continue
		}
		add()
		before, after, found := strings.Cut(line, ":")
		if name, value = "", value[:0]; found { // a line without a colon is no field
			name = textproto.CanonicalMIMEHeaderKey(strings.TrimRight(before, " \t"))
			value = append(value, strings.Trim(after, " \t")...)
		}
	}
}

// readHeadLine returns a line without its end, which is CRLF or only LF. With an error it returns what there is of it.
func readHeadLine(br *bufio.Reader) (string, error) {
	line, err := br.ReadString('\n')
	if err != nil {
		return line, err
	}
	return strings.TrimSuffix(line[:len(line)-1], "\r"), nil
}

// parseStatusLine reads a line such as "HTTP/1.1 200 OK". The reason may be missing.
func parseStatusLine(line string) (status int, version string, err error) {
	const protocol = "HTTP/"
	version, rest, _ := strings.Cut(line, " ")
	if len(version) <= len(protocol) || !strings.EqualFold(version[:len(protocol)], protocol) || version[len(protocol)] < '0' || version[len(protocol)] > '9' {
		return 0, "", fmt.Errorf("not HTTP: %q", cutText(line))
	}
	code, _, _ := strings.Cut(strings.TrimLeft(rest, " "), " ")
	if status, err = strconv.Atoi(code); err != nil || len(code) != 3 || status < 100 {
		return 0, "", fmt.Errorf("%q is no HTTP status", cutText(code))
	}
	return status, version[len(protocol):], nil
}

// cutText returns the beginning of a text from a target, for messages.
func cutText(s string) string { return s[:min(len(s), 60)] }

// listOf returns the elements of a field whose value is a list, also if it is there several times (RFC 9110 §5.3).
func listOf(fields http.Header, name string) (list []string) {
	for _, v := range fields[name] {
		for e := range strings.SplitSeq(v, ",") {
			if e = strings.Trim(e, " \t"); e != "" {
				list = append(list, e)
			}
		}
	}
	return list
}

// Values of bodySize for a body whose length is not in the head.
const (
	chunkedBody    = -1
	bodyUntilClose = -2
)

// bodySize returns how many bytes of a body follow the head, or one of the values above (RFC 9112 §6.3).
func bodySize(method string, status int, fields http.Header) (int64, error) {
	if method == http.MethodHead || status < 200 || status == http.StatusNoContent || status == http.StatusNotModified {
		return 0, nil
	}
	size := int64(bodyUntilClose)
	for _, coding := range listOf(fields, "Transfer-Encoding") {
		switch strings.ToLower(coding) {
		case "identity": // no coding; an older version of HTTP had it (RFC 2616 §3.6)
		case "chunked": // also twice: an application and the proxy before it both add it
			size = chunkedBody
		default:
			return 0, fmt.Errorf("unknown transfer coding %q", cutText(coding))
		}
	}
	if size == chunkedBody || len(fields["Content-Length"]) == 0 {
		return size, nil
	}
	// A proxy may have joined equal fields to "2, 2" (RFC 9110 §8.6).
	for _, word := range listOf(fields, "Content-Length") {
		n, err := strconv.ParseUint(strings.TrimPrefix(word, "+"), 10, 63)
		if err != nil || size >= 0 && int64(n) != size {
			size = bodyUntilClose
			break
		}
		size = int64(n)
	}
	if size < 0 {
		return 0, fmt.Errorf("Content-Length is %q", cutText(strings.Join(fields["Content-Length"], ", ")))
	}
	return size, nil
}

// maxChunkLines is how many bytes of a chunked body may be sizes, extensions and trailers. More are allowed for each byte
// of data.
const maxChunkLines = 16 << 10

var (
	errChunk      = errors.New("chunked body: a chunk has another size than it says, or does not say one")
	errChunkLines = errors.New("chunked body: too much beside the data")
)

// newBody returns the body of a response that has size bytes, or is as long as chunkedBody or bodyUntilClose say.
func newBody(br *bufio.Reader, size int64) io.Reader {
	switch size {
	case chunkedBody:
		return &chunkReader{in: br}
	case bodyUntilClose:
		return br
	}
	return &sizedReader{br, size}
}

// unpack replaces a body that was compressed with gzip, although the request did not ask for that, by its first max_body
// bytes. If the body is cut off or damaged, these are the bytes before that place.
func (r *run) unpack(a httpResponse) httpResponse {
	limit := r.plan.maxBody
	r.offloadLarge(limit, func() {
		z, err := gzip.NewReader(bytes.NewReader(a.body))
		if err != nil {
			return
		}
		plain, err := io.ReadAll(io.LimitReader(z, int64(limit)+1))
		if err != nil && len(plain) == 0 {
			return
		}
		a.body, a.unpacked = plain[:min(len(plain), limit)], true
		a.truncated = a.truncated || len(plain) > limit
		a.damaged = err != nil && !a.truncated
	})
	return a
}

// unsearched says why patterns were not applied to the whole text of a body, and what helps. It returns "" if they were.
// The text is a sentence without its subject.
func (a *httpResponse) unsearched() string {
	coding := strings.Join(a.values("Content-Encoding"), ", ")
	isEncoded := coding != "" && !strings.EqualFold(coding, "identity") && !a.unpacked
	if bytes.HasPrefix(a.body, []byte{0x1f, 0x8b}) { // without a header field, or compressed twice
		coding, isEncoded = "gzip", true
	}
	switch {
	case len(a.body) == 0 && !a.truncated:
		return ""
	case isEncoded:
		return fmt.Sprintf("could not search the body, which is compressed (%.20s); check a page that is sent uncompressed", coding)
	case a.damaged:
		return fmt.Sprintf("searched only the first %d bytes, because the rest of the gzip data is damaged; "+
			"check a page that is sent uncompressed", len(a.body))
	case a.truncated:
		return fmt.Sprintf("searched only the first %d bytes of the body; %s", len(a.body), cureMaxBody)
	}
	return ""
}

// sizedReader returns the next left bytes. If there are fewer, the error is io.ErrUnexpectedEOF.
type sizedReader struct {
	in   io.Reader
	left int64
}

func (s *sizedReader) Read(b []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	n, err := s.in.Read(b[:min(int64(len(b)), s.left)])
	if s.left -= int64(n); err == io.EOF {
		if err = io.ErrUnexpectedEOF; s.left == 0 {
			err = nil
		}
	}
	return n, err
}

// chunkReader returns the data of a chunked body (RFC 9112 §7.1). It ignores extensions and trailers.
type chunkReader struct {
	in    *bufio.Reader
	chunk sizedReader
	begun bool
	lines int // bytes that were read beside the data
	data  int // bytes of data
	err   error
}

func (c *chunkReader) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if c.chunk.left == 0 && c.err == nil {
		c.err = c.nextChunk()
	}
	if c.err != nil {
		return 0, c.err
	}
	n, err := c.chunk.Read(b)
	c.data, c.err = c.data+n, err
	return n, err
}

// nextChunk reads the line with the size of the next chunk. Behind the last chunk it returns io.EOF.
func (c *chunkReader) nextChunk() error {
	if c.begun {
		if line, err := c.line(); err != nil || line != "" {
			return cmp.Or(err, errChunk)
		}
	}
	c.begun = true
	line, err := c.line()
	if err != nil {
		return err
	}
	digits, _, _ := strings.Cut(line, ";")
	size, err := strconv.ParseUint(strings.Trim(digits, " \t"), 16, 63)
	if err != nil {
		return errChunk
	}
	for c.chunk = (sizedReader{c.in, int64(size)}); size == 0; {
		if line, err := c.line(); err != nil || line == "" {
			return cmp.Or(err, io.EOF)
		}
	}
	return nil
}

// line returns a line without its end.
func (c *chunkReader) line() (string, error) {
	line, err := c.in.ReadSlice('\n')
	c.lines += len(line)
	switch {
	case err == bufio.ErrBufferFull || c.lines > maxChunkLines+16*c.data:
		return "", errChunkLines
	case err == io.EOF:
		return "", io.ErrUnexpectedEOF
	case err != nil:
		return "", err
	}
	return strings.TrimSuffix(string(line[:len(line)-1]), "\r"), nil
}

// Most responses to health checks are simple: a short head and a body of known length in one TCP segment. They are
// parsed below without allocating memory. All others are left to readHTTPHead, with the bytes that were already read. A
// fuzz test compares the two parsers.

// responseBuffer is the memory into which a probe reads a response.
type responseBuffer [4 << 10]byte

var responseBuffers = sync.Pool{New: func() any { return new(responseBuffer) }}

// simpleHead is the head of a simple response.
type simpleHead struct {
	status int
	size   int // of the head, with its empty line
	body   int // Content-Length
	closes bool
}

// parseSimpleHead parses the head of a final HTTP/1.1 response with Content-Length. It returns false if the head is
// incomplete or not simple; the response may still be valid.
func parseSimpleHead(b []byte) (h simpleHead, ok bool) {
	const version = "HTTP/1.1 "
	if len(b) < len(version)+4 || string(b[:len(version)]) != version {
		return h, false
	}
	for _, c := range b[len(version) : len(version)+3] {
		if c < '0' || c > '9' {
			return h, false
		}
		h.status = h.status*10 + int(c-'0')
	}
	if h.status < 200 || h.status == http.StatusNoContent || h.status == http.StatusNotModified {
		return h, false
	}
	if c := b[len(version)+3]; c != ' ' && c != '\r' {
		return h, false
	}
	sized, connection := false, false
	for at := 0; ; {
		n := bytes.IndexByte(b[at:], '\n')
		if n < 1 || b[at+n-1] != '\r' || at+n+1 > maxHead {
			return h, false
		}
		line := b[at : at+n-1]
		first := at == 0
		at += n + 1
		if len(line) == 0 {
			h.size = at
			return h, sized
		}
		if !isPrintableLine(line) {
			return h, false
		}
		if first {
			continue
		}
		name, value, found := cutField(line)
		if !found {
			return h, false
		}
		switch {
		case equalFold(name, "Content-Length"):
			if sized || len(value) == 0 || len(value) > 6 {
				return h, false
			}
			for _, c := range value {
				if c < '0' || c > '9' {
					return h, false
				}
				h.body = h.body*10 + int(c-'0')
			}
			sized = true
		case equalFold(name, "Connection"):
			h.closes = equalFold(value, "close")
			if connection || !h.closes && !equalFold(value, "keep-alive") {
				return h, false
			}
			connection = true
		case equalFold(name, "Transfer-Encoding"): // changes the meaning of Content-Length
			return h, false
		}
	}
}

// cutField splits a line of a head into name and value.
func cutField(line []byte) (name, value []byte, ok bool) {
	i := bytes.IndexByte(line, ':')
	if i < 1 {
		return nil, nil, false
	}
	for _, c := range line[:i] {
		if !isTokenByte[c] {
			return nil, nil, false
		}
	}
	return line[:i], bytes.Trim(line[i+1:], " \t"), true
}

var isTokenByte = func() (t [256]bool) {
	for c := range t {
		t[c] = isToken(string([]byte{byte(c)}))
	}
	return t
}()

func isPrintableLine(line []byte) bool {
	for _, c := range line {
		if (c < ' ' && c != '\t') || c > '~' {
			return false
		}
	}
	return true
}

// equalFold reports whether b is the word, ignoring case.
func equalFold(b []byte, word string) bool {
	return len(b) == len(word) && b[0]|0x20 == word[0]|0x20 && strings.EqualFold(string(b), word)
}

// readSimpleResponse reads a response into the buffer. If it is not simple, rest returns the whole response from its
// first byte. It calls begun at the first byte.
func readSimpleResponse(c io.Reader, method string, maxBody int, in *responseBuffer, begun func()) (a httpResponse, rest io.Reader) {
	n, err := io.ReadAtLeast(c, in[:], 1)
	if err != nil {
		return httpResponse{err: err}, nil
	}
	begun()
	h, ok := parseSimpleHead(in[:n])
	need := h.size + h.body
	if !ok || method == http.MethodHead || h.body >= maxBody || need > len(in) {
		return httpResponse{}, &prefixedReader{in[:n], err, c}
	}
	for n < need && err == nil {
		var more int
		more, err = c.Read(in[n:])
		n += more
	}
	if n < need {
		return httpResponse{}, &prefixedReader{in[:n], err, c}
	}
	return httpResponse{
		status: h.status, head: in[:h.size], body: in[h.size:need], started: true, headComplete: true, complete: n == need, reusable: !h.closes && n == need,
	}, nil
}

// prefixedReader returns bytes that were already read, then the error that followed them, if any, then the rest of a
// stream.
type prefixedReader struct {
	prefix []byte
	err    error
	rest   io.Reader
}

func (r *prefixedReader) Read(b []byte) (int, error) {
	switch {
	case len(r.prefix) > 0:
		n := copy(b, r.prefix)
		r.prefix = r.prefix[n:]
		return n, nil
	case r.err != nil:
		return 0, r.err
	}
	return r.rest.Read(b)
}
