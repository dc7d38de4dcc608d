// Package signals handles the signals that must not end a daemon, from the very start of the program. Logrotate and
// certificate hooks may send SIGHUP at any time. SIGPIPE comes when the reader of the log has ended.
//
// It imports only packages of the standard library that are initialized early. Go initializes packages in the order of
// their paths, as soon as their imports are ready. So this package handles signals about 20 ms after the start of the
// program; all packages need about 100 ms. On a busy machine both take much longer.
package signals

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
)

var hangups = make(chan os.Signal, 1)

func init() {
	if !isDaemon(os.Args) {
		return
	}
	signal.Notify(hangups, syscall.SIGHUP)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // not signal.Ignore: commands that rota starts would inherit that
}

// isDaemon reports whether a command line starts a process that runs until it is stopped. It may wrongly return true,
// which does no harm.
func isDaemon(args []string) bool {
	return slices.ContainsFunc(args, func(a string) bool { return a == "run" || a == "agent" })
}

// Hangups returns a channel that receives SIGHUP. It has a buffer for one signal.
func Hangups() <-chan os.Signal { return hangups }
