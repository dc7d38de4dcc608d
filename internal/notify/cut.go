package notify

import "strings"

const ellipsis = "…"

// cut shortens a text to at most n bytes, at the end of a character. Ids depend on it, so its results must not change.
func cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n-len(ellipsis)], "") + ellipsis
}

// cutAtSpace is cut for texts that people read. It cuts within a word only if that word takes half of the room.
func cutAtSpace(s string, n int) string {
	if len(s) <= n {
		return s
	}
	if at := strings.LastIndexAny(s[:n-len(ellipsis)], " \n"); at > n/2 {
		return s[:at+1] + ellipsis
	}
	return cut(s, n)
}
