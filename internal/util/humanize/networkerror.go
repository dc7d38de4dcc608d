package humanize

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
)

// NetworkError describes an error of a connection for people.
func NetworkError(err error) string {
	var unknown *net.DNSError
	var timeout net.Error
	var errno syscall.Errno
	switch {
	case errors.As(err, &unknown) && unknown.IsNotFound:
		return "no address was found for " + strings.TrimSuffix(unknown.Name, ".")
	case errors.As(err, &unknown):
		return "its name cannot be looked up now: " + unknown.Err
	case errors.Is(err, syscall.ECONNREFUSED):
		return "nothing listens there"
	case errors.As(err, &timeout) && timeout.Timeout():
		return "no reply came in time"
	case errors.Is(err, syscall.ENETUNREACH):
		return "there is no route from here"
	case errors.Is(err, io.EOF):
		return "it closed the connection"
	case errors.As(err, &errno):
		return errno.Error()
	}
	return err.Error()
}
