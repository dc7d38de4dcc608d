package probe

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"github.com/rota-dns/rota/internal/util/files"
)

// When a keptFile is written.
const (
	fileGather    = time.Second      // after the first change
	fileRecordGap = time.Millisecond // for each record, between two writes
	fileRetry     = time.Minute      // after a write has failed
)

// keptFile tells the next process something that the prober has learned. It has its own goroutine, so that no probe
// waits for the disk.
type keptFile struct {
	path     string                            // empty: nothing is stored
	content  func() (data []byte, records int) // as of now
	warning  string                            // is logged if a write fails
	outdated chan struct{}                     // has an element if the file must be written
}

func newKeptFile(path string, content func() ([]byte, int), warning string) keptFile {
	return keptFile{path, content, warning, make(chan struct{}, 1)}
}

// wantStored says that the content has changed. It does not wait.
func (f *keptFile) wantStored() {
	select {
	case f.outdated <- struct{}{}:
	default:
	}
}

// store keeps the file up to date until ctx ends.
func (f *keptFile) store(ctx context.Context, log *slog.Logger) {
	var next time.Time
	for failed := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-f.outdated:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(fileGather, time.Until(next))):
		}
		select {
		case <-f.outdated: // this write has that change too
		default:
		}
		data, records := f.content()
		_, err := files.Write(f.path, bytes.NewReader(data))
		if err != nil && !failed {
			log.Warn(f.warning, "err", err)
		}
		next = time.Now().Add(time.Duration(records) * fileRecordGap)
		if failed = err != nil; failed {
			next = next.Add(fileRetry)
			f.wantStored()
		}
	}
}
