package cluster

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"

	"github.com/rota-dns/rota/internal/rota/state"
)

// An event in the log is one byte for the encoding, the CRC-32C of the rest in four bytes, the size of the JSON in four
// bytes (both big endian), and the event as JSON, compressed if it is large. The index is not included.
const (
	encodingPlain   = 1
	encodingDeflate = 2 // DEFLATE, RFC 1951

	checksumStart = 5 // start of the bytes with a checksum
	frameHeader   = 9
	compressAbove = 4 << 10 // bytes of JSON
)

// Limits of an event in the log.
const (
	MaxEvent       = 64 << 20 // bytes in the log, compressed
	maxEventJSON   = 1 << 30  // bytes of JSON
	newestEncoding = encodingDeflate
)

// ErrTooLarge says that an event would take more than MaxEvent bytes in the log.
var ErrTooLarge = errors.New("event is too large")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeEvent returns the event as it is stored in the log, and the size of its JSON.
func encodeEvent(e state.Event) (frame []byte, size int, err error) {
	return encodeEventLimit(MaxEvent, e)
}

// encodeEventLimit is encodeEvent with another limit than MaxEvent.
func encodeEventLimit(limit int, e state.Event) (frame []byte, size int, err error) {
	e.Index = 0
	b := bytes.NewBuffer(make([]byte, frameHeader, 512))
	form, size, err := writeEvent(b, &e)
	if err != nil {
		return nil, 0, fmt.Errorf("event %s: %w", e.Kind, err)
	}
	if b.Len() > limit || size > maxEventJSON {
		return nil, 0, fmt.Errorf("%w: this %s event takes %d MiB in the log, the limit is %d MiB; split it",
			ErrTooLarge, e.Kind, b.Len()>>20, limit>>20)
	}
	frame = b.Bytes()
	frame[0] = form
	binary.BigEndian.PutUint32(frame[checksumStart:], uint32(size))
	binary.BigEndian.PutUint32(frame[1:], crc32.Checksum(frame[checksumStart:], castagnoli))
	return frame, size, nil
}

// writeEvent writes an event, and returns its encoding and the size of its JSON.
func writeEvent(b *bytes.Buffer, e *state.Event) (form byte, size int, err error) {
	write := func(w io.Writer) error { return newStreamEncoder(w).write(e) }
	if !hasLongLists(e) {
		plain, err := json.Marshal(e)
		if err != nil {
			return 0, 0, err
		}
		if len(plain) <= compressAbove {
			b.Write(plain)
			return encodingPlain, len(plain), nil
		}
		write = func(w io.Writer) error {
			_, err := w.Write(plain)
			return err
		}
	}
	compressed := compressors.Get().(*flate.Writer)
	defer compressors.Put(compressed)
	defer compressed.Reset(nil)
	compressed.Reset(b)
	counted := &checksumWriter{w: compressed}
	err = errors.Join(write(counted), compressed.Close())
	return encodingDeflate, int(counted.n), err
}

// compressors take a megabyte each.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // fails only for a wrong level
	return w
}}

// hasLongLists reports whether the JSON of an event may take megabytes.
func hasLongLists(e *state.Event) bool {
	const long = 1000
	return e.Backup != nil || len(e.Verdicts) > long || e.Spec != nil && len(e.Spec.Services) > long || e.Edit != nil && len(e.Edit.Services) > long
}

// newerVersionError means that a newer version has written the data.
type newerVersionError struct{ what string }

func (e *newerVersionError) Error() string {
	return e.what + " was written by a newer version of rota: start that version, or a newer one"
}

// checkFrame checks the checksum and the encoding of an event, and returns the size of its JSON.
func checkFrame(frame []byte) (size int, err error) {
	if len(frame) == 0 || frame[0] == 0 {
		return 0, errors.New("event is blank")
	}
	if frame[0] > newestEncoding {
		return 0, &newerVersionError{"an event"}
	}
	if len(frame) < frameHeader {
		return 0, fmt.Errorf("event of %d bytes is cut off", len(frame))
	}
	if sum := crc32.Checksum(frame[checksumStart:], castagnoli); sum != binary.BigEndian.Uint32(frame[1:]) {
		return 0, errors.New("event does not match its checksum")
	}
	if n := binary.BigEndian.Uint32(frame[checksumStart:]); n <= maxEventJSON {
		return int(n), nil
	}
	return 0, errors.New("event is above the maximum size")
}

func decodeEvent(frame []byte) (e state.Event, size int, err error) {
	if size, err = checkFrame(frame); err != nil {
		return e, 0, err
	}
	var body io.Reader = bytes.NewReader(frame[frameHeader:])
	if frame[0] == encodingDeflate {
		body = flate.NewReader(body)
	}
	limited := &io.LimitedReader{R: body, N: int64(size) + 1} // one more, to notice a longer event
	in := jsontext.NewDecoder(limited)
	if err := decode(in, &e); err != nil {
		return e, 0, fmt.Errorf("event cannot be read: %w", err)
	}
	if _, err := in.ReadToken(); err != io.EOF || limited.N != 1 {
		return e, 0, errors.New("event does not end where its size says")
	}
	return e, size, nil
}
