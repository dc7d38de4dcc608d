package rest

import (
	"context"
	"fmt"

	"github.com/rota-dns/rota/internal/provider"
)

// Limits for all pages of a list together. Real zones are smaller. Without limits an endless list would use up the memory of the process, and with
// it stop rota's own name server.
const (
	maxListed       = 1_000_000 // records, or zones
	maxListedOctets = 512 << 20
	maxPages        = 2000
)

// ListSize is the size of a list as far as it was read. It is in the context of the requests, because the bodies are
// read elsewhere.
type ListSize struct {
	records int
	octets  int64
}

// Write counts the bytes of a body.
func (l *ListSize) Write(p []byte) (int, error) {
	l.octets += int64(len(p))
	return len(p), nil
}

type listSizeKey struct{}

// WithListSize returns a context with a ListSize, either the one of ctx or a new one.
func WithListSize(ctx context.Context) (context.Context, *ListSize) {
	if l, ok := ctx.Value(listSizeKey{}).(*ListSize); ok {
		return ctx, l
	}
	l := &ListSize{}
	return context.WithValue(ctx, listSizeKey{}, l), l
}

// ReadPages calls each for every page of a list. mark identifies the page and is empty for the first one; each
// returns the mark of the next page, or an empty one, and the number of elements. A list that repeats a mark or is
// too long is an error, because an incomplete list is unknown.
func ReadPages(ctx context.Context, server string, each func(ctx context.Context, mark string) (next string, records int, err error)) error {
	ctx, l := WithListSize(ctx)
	seen := map[string]bool{}
	mark := ""
	for range maxPages {
		next, records, err := each(ctx, mark)
		l.records += records
		switch {
		case err != nil:
			return err
		case l.records > maxListed:
			return tooLong(server, "%d entries", maxListed)
		case l.octets > maxListedOctets:
			return tooLong(server, "%d MiB", maxListedOctets>>20)
		case next == "":
			return nil
		case seen[next] || next == mark:
			return &provider.Reason{
				Code: provider.CodeMalformed, Transient: true, Server: server, Text: "a list of the API repeats its pages without end",
				Advice: "check the URL of the API, and proxies on the way to it",
			}
		}
		seen[next], mark = true, next
	}
	return tooLong(server, "%d pages", maxPages)
}

// ChangedBetweenPages returns the error for a list with numbered pages whose length has changed. An element may have moved to a page that was read.
func ChangedBetweenPages(server string) *provider.Reason {
	return &provider.Reason{Code: provider.CodeMoving, Transient: true, Server: server, Text: "a list changed while its pages were read", Advice: "it is read again"}
}

// tooLong returns the error for a list that is too long. It is not transient, because each try would read as much
// again.
func tooLong(server, format string, limit int) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeTooLarge, Server: server, Text: fmt.Sprintf("the provider's list has more than "+format+", which is the maximum, so rota ignores it", limit),
		Advice: "check the zone at the provider; if it is so large, move the names of rota into a separate zone",
	}
}
