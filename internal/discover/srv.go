package discover

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// SRV is one record (RFC 2782).
type SRV struct {
	Host                   string // with its last dot
	Port, Priority, Weight uint16
	Addresses              []netip.Addr // that the server of a block sent with it, since the resolver may not know its hosts; nil: Host is looked up
}

// SRVReader finds the targets of a block of type srv.
type SRVReader struct {
	from   *rota.FileSource
	lookup Lookup
}

// NewSRVReader returns a reader that uses lookup, unless the block has a server.
func NewSRVReader(from *rota.FileSource, lookup Lookup) *SRVReader {
	if from.Server != "" {
		lookup = lookupAt(from.Server)
	}
	return &SRVReader{from, lookup}
}

// Read returns the targets of each name as a file, and when to ask again. A name without targets has a Trouble, so that its endpoints stay: Consul gives the
// same answer if its own checks fail, or if its token may not read the service.
func (r *SRVReader) Read(ctx context.Context, st *state.State) ([]rota.TargetFile, time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	n := len(r.from.Paths)
	files, ttls := make([]rota.TargetFile, n), make([]time.Duration, n)
	var all sync.WaitGroup
	for i, name := range r.from.Paths {
		all.Go(func() {
			answers, errs := search(ctx, r.lookup, st, rota.Name(name+"."), "srv")
			f := rota.TargetFile{Path: name}
			if errs[0] != nil {
				f.Trouble = name + ": " + text.CleanReason("%s", reason(errs[0]))
			} else if f.Targets = targetsOf(name, answers[0].SRV); len(f.Targets) == 0 {
				f.Trouble = name + ": no SRV record has a target"
			}
			files[i], ttls[i] = f, answers[0].TTL
		})
	}
	all.Wait()
	return files, min(max(slices.Min(ttls), leastWait), longestWait)
}

// targetsOf returns the targets of records, in an order that does not depend on theirs.
func targetsOf(name string, records []SRV) []rota.FileTarget {
	slices.SortFunc(records, func(a, b SRV) int {
		return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port), cmp.Compare(b.Weight, a.Weight))
	})
	records = slices.CompactFunc(records, func(a, b SRV) bool { return a.Host == b.Host }) // an address is one endpoint
	var out []rota.FileTarget
	for _, s := range records {
		for _, target := range s.written() {
			labels := map[string]string{"priority": strconv.Itoa(int(s.Priority)), "weight": strconv.Itoa(int(s.Weight))}
			out = append(out, rota.FileTarget{Place: name, Address: target, Labels: labels})
		}
	}
	return out
}

// written returns the targets of a record as a file has them.
func (s SRV) written() []string {
	var out []string
	for _, a := range slices.SortedFunc(slices.Values(s.Addresses), netip.Addr.Compare) {
		out = append(out, a.String())
	}
	if out == nil && s.Host != "." { // the root says that there is no such service
		out = []string{strings.TrimSuffix(s.Host, ".")}
	}
	if s.Port != 0 { // Consul has 0 for an instance without a port
		for i := range out {
			out[i] = net.JoinHostPort(out[i], strconv.Itoa(int(s.Port)))
		}
	}
	return out[:min(len(out), rota.MaxResolved)]
}
