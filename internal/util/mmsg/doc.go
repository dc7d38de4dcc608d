// Package mmsg receives and sends many datagrams with one system call (recvmmsg(2), sendmmsg(2)). It is for Linux.
package mmsg
