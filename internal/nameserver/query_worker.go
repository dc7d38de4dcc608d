package nameserver

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/nameserver/traffic"
)

const udpBatch = 64 // packets for one system call

// worker answers queries in one goroutine. It counts answers of the same kind together, because counters that several processors write are slow.
type worker struct {
	server *Server
	picker picker

	counts *zoneCounts // of the last prepared answers; nil: none
	rcode  int
	now    time.Time // when the present queries arrived
	same   uint64    // prepared answers with the same counts and rcode
	all    uint64    // prepared answers since flush
	via    transport

	endpoints traffic.Batch // of all answers since flush

	slow *slowRequest // see takeSlow

	lastBatch int // packets of the last receive
}

// answer answers the query in the first n octets of b, in b if the answer is prepared. found is the name of the question, if it was found. It returns nil if there is no
// answer, or none yet: see takeSlow.
func (w *worker) answer(now *source, b []byte, n int, q *preparedQuery, found packedName, from netip.AddrPort) []byte {
	known, guards := false, w.server.guards.Load()
	if guards.NoCookies {
		q.sentCookie = sentOption{}
	}
	if q.sentCookie.end > 0 {
		q.cookie, known = w.server.cookies.answer(q.sentCookie.in(b), from.Addr(), w.now)
	}
	q.from = from.Addr()
	to := numberOf(from.Addr())
	limited := w.via == viaUDP && !known && guards.limiter != nil && !guards.exempt.has(to)
	if q.end > 0 && from.Port() != 0 {
		if reply := b[:w.prepared(now, b, n, q, found)]; len(reply) > 0 {
			if limited {
				reply = w.limit(guards.limiter, reply, q.kind(reply), to, from)
			}
			if !q.own {
				w.server.countEndpoints(&w.endpoints, reply, q.counted)
			}
			return reply
		}
	}
	reply, what := w.server.serve(b[:n], from, w.via)
	if w.slow = what.slow; w.slow != nil {
		return nil
	}
	if limited && len(reply) > 0 {
		reply = w.limit(guards.limiter, reply, what.kind(), to, from)
	}
	w.server.countEndpoints(&w.endpoints, reply, what.counted.all()...)
	return reply
}

// appendAnswer appends the answer to a query by TCP, with its length. It returns false if there will be none.
func (w *worker) appendAnswer(out, query []byte, from netip.AddrPort) ([]byte, bool) {
	now, n, start := w.server.source.Load(), len(query), len(out)+2
	out = slices.Grow(out, 2+max(n, ednsSize)+wordSize)
	b := out[start:cap(out)]
	copy(b, query)
	q := readPrepared(b, n, false)
	reply := w.answer(now, b, n, &q, now.find(b, &q), from)
	if reply == nil {
		return out, w.slow != nil
	}
	out = binary.BigEndian.AppendUint16(out, uint16(len(reply)))
	if &reply[0] == &b[0] {
		return out[:start+len(reply)], true
	}
	return append(out, reply...), true
}

// appendAnswers appends the answers to the queries in the part of a stream that has arrived, and returns what it has not answered: the beginning of the next query, and
// all queries after tcpFlush octets of answers or a slow request. ok is false if the client sends something else.
func (w *worker) appendAnswers(out, stream []byte, from netip.AddrPort) (rest, answers []byte, ok bool) {
	for {
		query := nextMessage(stream)
		if query == nil || len(out) > tcpFlush || w.slow != nil {
			return stream, out, true
		}
		if out, ok = w.appendAnswer(out, query, from); !ok {
			return nil, out, false
		}
		stream = stream[2+len(query):]
	}
}

// prepared writes the prepared answer to b and returns its size, or 0 if there is none. If the code panics, the answer is SERVFAIL, as in Server.serve.
func (w *worker) prepared(now *source, b []byte, n int, q *preparedQuery, found packedName) (size int) {
	defer func() {
		if r := recover(); r != nil {
			w.server.reportPanic(r)
			reply, _ := servfail(b[:n])
			size = copy(b, reply)
		}
	}()
	size, rcode, zone := now.prepared.write(b, q, found, &w.picker)
	if size > 0 {
		w.count(zone.counts, rcode)
	}
	return size
}

func (w *worker) count(c *zoneCounts, rcode int) {
	w.all++
	if c != w.counts || rcode != w.rcode {
		w.countSame()
		w.counts, w.rcode = c, rcode
	}
	w.same++
}

func (w *worker) countSame() {
	if w.same > 0 {
		w.counts.add(w.via, w.rcode, w.same)
		w.same = 0
	}
}

// flush counts the answers since the last call, when they have been sent.
func (w *worker) flush() {
	w.server.Traffic.Flush(&w.endpoints)
	w.countSame()
	if w.all > 0 {
		w.server.counters.countTook(w.all, time.Since(w.now))
		w.all = 0
	}
}
