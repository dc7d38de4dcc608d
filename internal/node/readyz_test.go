package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The log has each reason once, and the end of it. A usual start leaves no line.
func TestLogReadiness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		begun := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()
		_ = logReadiness(ctx, slog.New(slog.NewTextHandler(&log, nil)), func() error {
			switch since := time.Since(begun); {
			case since < time.Second:
				return errors.New("starting")
			case since < time.Minute:
				return errors.New("refused")
			case since < 2*time.Minute:
				return errors.New("forbidden")
			}
			return nil
		})
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		if len(lines) != 3 || !strings.HasSuffix(lines[0], "reason=refused") || !strings.HasSuffix(lines[1], "reason=forbidden") || !strings.Contains(lines[2], "rota is ready") {
			t.Errorf("the log is:\n%s", &log)
		}
	})
}
