package probe

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// lacksRoute reports whether the kernel says that no route leads to an IPv4 address through an interface. Connecting does not tell, unlike with IPv6:
// Linux then takes the address for a neighbor, and the target seems down. A tunnel needs no route.
func lacksRoute(device string, to netip.Addr) bool {
	link, err := unix.NewIfreq(device)
	if err != nil || device == "" || !to.Is4() {
		return false
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	if unix.IoctlIfreq(fd, unix.SIOCGIFFLAGS, link) != nil || link.Uint16()&unix.IFF_POINTOPOINT != 0 || unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, link) != nil {
		return false
	}
	if _, err := unix.Write(fd, routeRequest(link.Uint32(), to)); err != nil {
		return false
	}
	var answer struct {
		Header unix.NlMsghdr
		Error  int32
	}
	b := make([]byte, binary.Size(answer))
	if _, err = unix.Read(fd, b); err == nil {
		_, err = binary.Decode(b, binary.NativeEndian, &answer)
	}
	return err == nil && answer.Header.Type == unix.NLMSG_ERROR && answer.Error == -int32(unix.EHOSTUNREACH)
}

// routeRequest returns the message of "ip route get fibmatch ADDRESS oif LINK" (rtnetlink(7)).
func routeRequest(link uint32, to netip.Addr) (b []byte) {
	const attribute = unix.SizeofRtAttr + 4
	for _, part := range []any{
		unix.NlMsghdr{Len: unix.SizeofNlMsghdr + unix.SizeofRtMsg + 2*attribute, Type: unix.RTM_GETROUTE, Flags: unix.NLM_F_REQUEST},
		unix.RtMsg{Family: unix.AF_INET, Dst_len: 32, Flags: unix.RTM_F_FIB_MATCH},
		unix.RtAttr{Len: attribute, Type: unix.RTA_DST},
		to.As4(),
		unix.RtAttr{Len: attribute, Type: unix.RTA_OIF},
		link,
	} {
		b, _ = binary.Append(b, binary.NativeEndian, part) // all have a fixed size
	}
	return b
}
