package cluster

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota/state"
)

func TestCodec(t *testing.T) {
	large := spec(3000, 2) // its JSON is never in memory at once
	for _, e := range []state.Event{
		{Kind: state.EventTick}, {Kind: state.EventSpec, Spec: spec(100, 2)}, {Kind: state.EventSpec, Spec: large}, {Kind: state.EventSpec, Edit: &state.SpecEdit{Services: large.Services}},
	} {
		frame, size, err := encodeEvent(e)
		if err != nil {
			t.Fatal(err)
		}
		got, n, err := decodeEvent(frame)
		if err != nil || n != size {
			t.Fatalf("%d bytes of %d, %v", n, size, err)
		}
		a, _ := json.Marshal(e)
		b, _ := json.Marshal(got)
		if !bytes.Equal(a, b) || size != len(a) || hasLongLists(&e) != (size > 1<<20) {
			t.Errorf("differs, or has %d bytes instead of %d", size, len(a))
		}
		for _, wrong := range []int{size - 1, size + 1} {
			other := bytes.Clone(frame)
			binary.BigEndian.PutUint32(other[checksumStart:], uint32(wrong))
			binary.BigEndian.PutUint32(other[1:], crc32.Checksum(other[checksumStart:], castagnoli))
			if _, _, err := decodeEvent(other); err == nil {
				t.Errorf("an event of %d bytes that says %d was accepted", size, wrong)
			}
		}
		for i := range frame[:40] {
			frame[i] ^= 1
			if _, _, err := decodeEvent(frame); err == nil {
				t.Errorf("byte %d flipped and not seen", i)
			}
			frame[i] ^= 1
		}
		if _, _, err := decodeEvent(append([]byte{newestEncoding + 1}, frame[1:]...)); err == nil || !strings.Contains(err.Error(), "newer version") {
			t.Errorf("newer form: %v", err)
		}
	}
	// The limit is for compressed events, and random data cannot be compressed.
	noise := make([]byte, 3<<20)
	x := uint32(1)
	for i := range noise {
		x = x*1664525 + 1013904223
		noise[i] = ' ' + byte(x>>24)%90
	}
	for _, c := range []struct {
		reason  string
		refused bool
	}{{string(noise), true}, {strings.Repeat("x", len(noise)), false}} {
		if _, _, err := encodeEventLimit(2<<20, state.Event{Kind: state.EventTick, Reason: c.reason}); errors.Is(err, ErrTooLarge) != c.refused {
			t.Errorf("3 MiB that begin with %q, where 2 MiB are allowed: %v", c.reason[:9], err)
		}
	}
}

func FuzzDecodeEvent(f *testing.F) {
	for _, e := range []state.Event{{Kind: state.EventTick}, {Kind: state.EventSpec, Spec: spec(20, 1)}} {
		frame, _, _ := encodeEvent(e)
		f.Add(frame)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, _, err := decodeEvent(b); err == nil {
			_, _ = applyEvent(&state.State{}, e, state.ServiceList{})
		}
	})
}
