package logging

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Output writes log lines to a file that can be reopened, or to a writer.
type Output struct {
	w         io.Writer
	path      string // empty: lines go to w
	lines     queuedHandler
	summaries summaries
	log       *slog.Logger

	reopened atomic.Pointer[os.File]     // the next Write uses it
	opened   atomic.Pointer[fs.FileInfo] // of the file that was opened last
	trouble  atomic.Pointer[string]      // why the file could not be reopened; nil: no error

	mu      sync.Mutex // held while a line is written, which may block for a long time; guards the fields below
	file    io.WriteCloser
	partial bool // the last line in the file is incomplete
}

// StartQueue starts the goroutines that write all lines and summarize repeated ones, so that logging never blocks. If the output is a file, it is reopened
// after another program has renamed or removed it. stop writes the remaining lines; later lines are written directly.
func (o *Output) StartQueue() (stop func()) {
	stopQueue, stopSummaries := o.lines.queue.run(o.lines.Handler), o.summaries.run()
	done := make(chan struct{})
	if o.path != "" {
		go o.watchFile(done)
	}
	return func() {
		close(done)
		stopSummaries()
		stopQueue()
	}
}

// Write appends a line to the file, or writes it to the writer if the file returns an error, as with a full disk. If the file could not be reopened, the
// line goes to both: the file that is still open was renamed, and may be removed later.
func (o *Output) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.useReopened()
	if o.file != nil && o.partial {
		_, err := o.file.Write([]byte("\n"))
		o.partial = err != nil
	}
	if o.file != nil && !o.partial {
		n, err := o.file.Write(line)
		if err == nil && o.trouble.Load() == nil {
			return n, nil
		}
		o.partial = err != nil && n > 0
	}
	return o.w.Write(line)
}

// Reopen opens the file again by its name, for log rotation. After an error the old file stays in use. Without a file it does nothing.
func (o *Output) Reopen() error {
	if o.path == "" {
		return nil
	}
	f, err := os.OpenFile(o.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		err = fmt.Errorf("log: %w; %s", err, fileAdvice(o.path, err))
		text := err.Error()
		o.trouble.Store(&text)
		return err
	}
	if info, err := f.Stat(); err == nil {
		o.opened.Store(&info)
	}
	o.trouble.Store(nil)
	if old := o.reopened.Swap(f); old != nil {
		old.Close()
	}
	return nil
}

// Trouble returns why the log file cannot be written, and what to do. It is empty without an error, or without a log file.
func (o *Output) Trouble() string {
	text := o.trouble.Load()
	if text == nil {
		return ""
	}
	return *text + "; until then the log goes to standard error. rota tries to open the file again automatically"
}

// fileAdvice returns what to do about a log file that cannot be opened. The usual reason is that logrotate has created it as root.
func fileAdvice(path string, err error) string {
	const usual = "check log.file and the permissions of its directory, and restart rota if the directory was created again"
	info, bad := os.Stat(path)
	if !errors.Is(err, fs.ErrPermission) || bad != nil {
		return usual
	}
	of, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return usual
	}
	if whole, err := filepath.Abs(path); err == nil { // the user may be in another directory
		path = whole
	}
	me, group := userName(os.Geteuid()), strconv.Itoa(os.Getegid())
	if g, err := user.LookupGroupId(group); err == nil {
		group = g.Name
	}
	return fmt.Sprintf("the file belongs to %s, but rota runs as %s: `chown %[2]s:%s %s`, and write `create 0640 %[2]s %[3]s` into the configuration of logrotate"+
		" for the next rotation", userName(int(of.Uid)), me, group, path)
}

func userName(id int) string {
	u, err := user.LookupId(strconv.Itoa(id))
	if err != nil {
		return strconv.Itoa(id)
	}
	return cmp.Or(u.Username, u.Uid)
}

// fileCheckInterval is the time between two checks whether the log file was renamed or removed.
const fileCheckInterval = 10 * time.Second

// watchFile reopens the log file, without a signal, after it was renamed or removed. After an error it tries again.
func (o *Output) watchFile(done <-chan struct{}) {
	tick := time.NewTicker(fileCheckInterval)
	defer tick.Stop()
	if text := o.Trouble(); text != "" {
		o.log.Error("the log file cannot be opened", "err", text)
	}
	gone := false // the file was missing at the last check
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		failed := o.trouble.Load() != nil
		info, err := os.Stat(o.path)
		missing := errors.Is(err, fs.ErrNotExist)
		// A file that is missing only once is being replaced by another program.
		replaced := missing && gone || err == nil && !o.isOpen(info)
		gone = missing
		if !failed && !replaced {
			continue
		}
		switch err := o.Reopen(); {
		case err != nil && !failed:
			o.log.Error("the log file cannot be reopened; the old one stays in use", "err", err)
		case err == nil && failed:
			o.log.Info("the log file can be opened again", "file", o.path)
		}
	}
}

// isOpen reports whether a file is the one that is open.
func (o *Output) isOpen(info fs.FileInfo) bool {
	opened := o.opened.Load()
	return opened != nil && os.SameFile(*opened, info)
}

// useReopened replaces the file after Reopen. mu must be held.
func (o *Output) useReopened() {
	f := o.reopened.Swap(nil)
	if f == nil {
		return
	}
	if o.file != nil {
		o.file.Close()
	}
	o.file, o.partial = f, false
}

// Close closes the file. Later lines go to the writer. If a write hangs, Close does not wait for it: the file is closed when the process ends.
func (o *Output) Close() error {
	if !o.mu.TryLock() {
		return nil
	}
	defer o.mu.Unlock()
	o.useReopened()
	if o.file == nil {
		return nil
	}
	err := o.file.Close()
	o.file = nil
	return err
}
