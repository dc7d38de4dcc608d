package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rota-dns/rota/internal/api/auth"
)

// Backups saves and restores the state, also on a node that runs alone. Its errors are like those of an Operator.
type Backups interface {
	// Save writes a snapshot of the confirmed state. It must check all that can fail at once before its first write.
	Save(ctx context.Context, w io.Writer) error
	// Restore replaces the state by a snapshot and returns the index of the event.
	// It refuses the snapshot of another cluster with ErrConflict, unless foreign is set. It reads r only once; r may
	// fail at any point.
	Restore(ctx context.Context, r io.Reader, foreign bool, author string) (index uint64, err error)
}

// RestoreReply means that a snapshot was restored.
type RestoreReply struct {
	Event uint64 `json:"event" doc:"Index of the event that brought it."`
}

// Resolve keeps the request, because its body is read as a stream.
func (in *restoreInput) Resolve(c huma.Context) []error {
	in.request, in.writer = humago.Unwrap(c)
	return nil
}

func (s *clusterAdmin) saveSnapshot(context.Context, *noInput) (*huma.StreamResponse, error) {
	if s.backups == nil {
		return nil, statusError(http.StatusNotImplemented, "this server has no backups")
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		r, w := humago.Unwrap(c)
		done, err := s.startCostly()
		if err != nil {
			fail(w, r, err)
			return
		}
		defer done()
		ctx, end := s.auth.WhileAdmitted(r)
		defer end()
		out := &snapshotWriter{ctx: ctx, w: w, rc: http.NewResponseController(w)}
		err = s.backups.Save(ctx, out)
		s.audit(r.Context(), "save snapshot", auth.CallerOf(r.Context()).Actor, err, "bytes", out.n)
		switch {
		case err == nil:
		case out.n > 0:
			panic(http.ErrAbortHandler) // the client must not take the part that it received for the whole snapshot
		default:
			fail(w, r, operatorProblem(err))
		}
	}}, nil
}

// snapshotWriter sends a snapshot. It closes the connection of a client that is too slow.
type snapshotWriter struct {
	ctx context.Context // ends when the client loses the right to read it
	w   http.ResponseWriter
	rc  *http.ResponseController
	n   int64
}

func (s *snapshotWriter) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil // a write would send the header
	}
	if s.ctx.Err() != nil {
		return 0, context.Cause(s.ctx)
	}
	if s.n == 0 {
		s.w.Header().Set("Content-Type", octetStream)
		s.w.Header().Set("Content-Disposition", `attachment; filename="rota.snapshot"`)
	}
	_ = s.rc.SetWriteDeadline(time.Now().Add(pieceTimeout))
	n, err := s.w.Write(b)
	s.n += int64(n)
	return n, err
}

func (s *clusterAdmin) restoreSnapshot(ctx context.Context, in *restoreInput) (*RestoreReply, error) {
	if s.backups == nil {
		return nil, statusError(http.StatusNotImplemented, "this server has no backups")
	}
	if in.request.ContentLength > maxSnapshot {
		return nil, tooLarge()
	}
	done, err := s.startCostly()
	if err != nil {
		return nil, err
	}
	defer done()
	author := auth.CallerOf(ctx).Author(in.Author)
	ctx, end := s.auth.WhileAdmitted(in.request.WithContext(ctx))
	defer end()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	from := &snapshotReader{ctx: ctx, r: in.request.Body, rc: http.NewResponseController(in.writer), onEnd: func() { time.AfterFunc(operationTimeout, cancel) }}
	index, err := s.backups.Restore(ctx, from, in.Foreign, author)
	s.audit(ctx, "restore snapshot", author, err, "foreign", in.Foreign, "event", index, "bytes", from.n)
	if err != nil {
		return nil, operatorProblem(err)
	}
	return &RestoreReply{index}, nil
}

// snapshotReader receives a snapshot. It closes the connection of a client that is too slow.
type snapshotReader struct {
	ctx   context.Context // ends when the client loses the right to send it
	r     io.Reader
	rc    *http.ResponseController
	onEnd func() // called at the end of the snapshot
	n     int64
}

func (s *snapshotReader) Read(b []byte) (int, error) {
	if s.ctx.Err() != nil {
		return 0, context.Cause(s.ctx)
	}
	now := time.Now()
	_ = s.rc.SetReadDeadline(now.Add(pieceTimeout))
	_ = s.rc.SetWriteDeadline(now.Add(pieceTimeout + writeTimeout))
	n, err := s.r.Read(b)
	s.n += int64(n)
	if err == io.EOF {
		s.onEnd()
	}
	return n, err
}

func tooLarge() error {
	return statusError(http.StatusRequestEntityTooLarge, "a snapshot has at most %d bytes", maxSnapshot)
}
