package witness

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// LastAnswer is what a name server answered for a name when it was last asked.
type LastAnswer struct {
	Server  string
	Data    []string  // addresses and aliases
	Unknown bool      // it was not asked for this name
	Stuck   bool      // a finding says that it does not follow the changes
	Since   time.Time // with Unknown and Stuck: when its serial was first seen to lag
}

// LastSeen returns the last answers of the servers that clients reach. If none answers, it returns those of all. It asks nobody.
func (w *Witness) LastSeen(publisher string, name rota.Name) []LastAnswer {
	w.mu.Lock()
	var z *zone
	for n := name; z == nil; n = n.Parent() {
		if z = w.zones[id{publisher, n}]; n == "." {
			break
		}
	}
	w.mu.Unlock()
	if z == nil {
		return nil
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	servers := z.publicServers()
	if answering := slices.DeleteFunc(slices.Clone(servers), (*serverState).hasNoAnswer); len(answering) > 0 {
		servers = answering
	}
	var out []LastAnswer
	for _, s := range servers {
		a := LastAnswer{Server: s.String(), Unknown: true}
		for _, t := range rota.AnswerTypes {
			if last := s.lastAnswer(rota.Key{Name: name, Type: t}); last != nil {
				a.Data, a.Unknown = append(a.Data, last.Data...), false
			}
		}
		for c, h := range z.problems {
			if h.reported && c.addr == s.Addr && (c.key.Name == name && c.code != CodeLame || c.key.Name == "" && c.code == CodeStuck) {
				if a.Stuck = true; a.Unknown {
					a.Since = h.since
				}
			}
		}
		out = append(out, a)
	}
	return out
}

// lastAnswer returns the newer of the whole answers over UDP and TCP, or nil.
func (s *serverState) lastAnswer(k rota.Key) (last *Answer) {
	for _, reply := range s.replies {
		if a := reply.Sets[k]; a != nil && !a.Cut && (last == nil || a.At.After(last.At)) {
			last = a
		}
	}
	return last
}
