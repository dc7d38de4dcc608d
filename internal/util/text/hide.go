package text

import (
	"strconv"
	"strings"
)

// This file hides secrets in output. If a check sends a secret, the id of its target contains it too. So ids, names of checks and reasons
// are stored and sent unchanged, and secrets are hidden when text is written as JSON, to a terminal or to a log.

// Hidden replaces a secret.
const Hidden = "***"

var (
	// The name of a secret contains one of secretParts, or has one of secretWords as a word.
	secretParts = []string{"cookie", "token", "secret", "password", "passwd", "apikey", "accesskey", "signature", "credential"}
	secretWords = []string{"key", "pass", "pwd", "pw", "pin", "otp", "sig", "jwt", "session", "sid"}
)

// SecretName reports whether the name of a header field, a query parameter or a variable says that its value is secret.
func SecretName(name string) bool {
	name = strings.ToLower(name)
	for _, part := range secretParts {
		if strings.Contains(name, part) {
			return true
		}
	}
	if strings.Contains(name, "auth") && (!strings.Contains(name, "author") || strings.Contains(name, "authoriz")) {
		return true
	}
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') }) {
		for _, secret := range secretWords {
			if word == secret {
				return true
			}
		}
	}
	return false
}

// minRandom is the shortest length of a text that may be a token.
const minRandom = 16

// looksRandom reports whether a text looks like a token in a URL: letters and digits, or capitals and small letters, alternate more often than
// in a word, a version or a date.
func looksRandom(s string) bool {
	if len(s) < minRandom {
		return false
	}
	if isUUID(s) {
		return true
	}
	const small, capital, digit = 1, 2, 3
	length, digits, cases, last := 0, 0, 0, 0
	for i := range len(s) {
		now := 0
		switch c := s[i]; {
		case 'a' <= c && c <= 'z':
			now = small
		case 'A' <= c && c <= 'Z':
			now = capital
		case '0' <= c && c <= '9':
			now = digit
		default:
			length, digits, cases, last = 0, 0, 0, 0
			continue
		}
		length++
		switch {
		case last == 0 || now == last:
		case now == digit || last == digit:
			digits++
		default:
			cases++
		}
		last = now
		if length >= minRandom && (digits >= 4 || 5*(digits+cases) >= 2*length) {
			return true
		}
	}
	return false
}

// isUUID reports whether s is a UUID as text (RFC 9562 §4).
func isUUID(s string) bool {
	if len(s) != 36 {
		return false
	}
	for i := range len(s) {
		hyphen := i == 8 || i == 13 || i == 18 || i == 23
		if hyphen != (s[i] == '-') || !hyphen && !strings.ContainsRune("0123456789abcdefABCDEF", rune(s[i])) {
			return false
		}
	}
	return true
}

// HidePath returns the path and query of a URL with its secrets hidden: the values of secret variables, parameters with
// the name of a secret, and what looks like a token.
func HidePath(path string) string { return eachPiece(HideVariables(path), hidePiece) }

// SecretsInPath returns the values that HidePath hides because of their name or their look, unescaped.
func SecretsInPath(path string) (out []string) {
	eachPiece(path, func(piece string) string {
		if hidePiece(piece) != piece {
			_, value, named := strings.Cut(piece, "=")
			if !named {
				value = piece
			}
			out = append(out, unescaped(value))
		}
		return piece
	})
	return out
}

// eachPiece replaces each part of a path and its query, between the separators.
func eachPiece(path string, by func(string) string) string {
	const ends = "/?&;#"
	var out strings.Builder
	for rest := path; rest != ""; {
		n := strings.IndexAny(rest, ends)
		if n < 0 {
			n = len(rest)
		}
		out.WriteString(by(rest[:n]))
		if n < len(rest) {
			out.WriteByte(rest[n])
			n++
		}
		rest = rest[n:]
	}
	return out.String()
}

// hidePiece is HidePath for one part: NAME=VALUE, or a part of the path.
func hidePiece(piece string) string {
	name, value, named := strings.Cut(piece, "=")
	if !named {
		if i := strings.LastIndexByte(piece, '@'); i > 0 && strings.Contains(piece[:i], ":") { // user and password of a URL inside the URL
			return Hidden + piece[i:]
		}
		return hideValue(piece)
	}
	if value != "" && !isSecretSource(value) && SecretName(unescaped(name)) {
		return name + "=" + Hidden
	}
	return name + "=" + hideValue(value)
}

// isSecretSource reports whether a value is a SecretSource and not the secret.
func isSecretSource(value string) bool {
	return strings.HasPrefix(value, "file:") || strings.HasPrefix(value, "env:") || strings.HasPrefix(value, "credential:")
}

// hideValue hides what looks like a secret in a value whose name does not say that it is one.
func hideValue(value string) string {
	plain := unescaped(value)
	if looksRandom(plain) || plain != value && Hide(plain) != plain {
		return Hidden
	}
	return value
}

// unescaped returns s without the escapes of a URL (RFC 3986 §2.1). Invalid escapes stay.
func unescaped(s string) string {
	if strings.IndexByte(s, '%') < 0 {
		return s
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '%' && i+2 < len(s) {
			if c, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				out = append(out, byte(c))
				i += 2
				continue
			}
		}
		out = append(out, s[i])
	}
	return string(out)
}

// HideHeader returns the value of a header field with its secrets hidden.
func HideHeader(name, value string) string { return hideHeaderByLook(name, HideVariables(value)) }

// HeaderLooksSecret reports whether HideHeader hides a value because of its name or its look.
func HeaderLooksSecret(name, value string) bool { return hideHeaderByLook(name, value) != value }

func hideHeaderByLook(name, value string) string {
	if value != "" && SecretName(name) {
		return Hidden
	}
	return Hide(hideValue(value))
}

// Hide returns a text with the secrets in all its URLs hidden. The ids of targets are such texts, and contain what checks send.
// It also hides the arguments of commands in ids and in stored sentences.
func Hide(text string) string { return hideStoredNames(hideURLs(text)) }

func hideURLs(text string) string {
	const mark = "://"
	at := strings.Index(text, mark)
	if at < 0 {
		return text
	}
	var out strings.Builder
	for at >= 0 {
		at += len(mark)
		out.WriteString(text[:at])
		shown, size := hideURL(text[at:])
		out.WriteString(shown)
		text = text[at+size:]
		at = strings.Index(text, mark)
	}
	out.WriteString(text)
	return out.String()
}

// hideURL is Hide for the part of a URL after its scheme. size is the length of this part: it ends at a blank, because a query may contain
// everything else.
func hideURL(text string) (shown string, size int) {
	end := blank(text, 0)
	host := strings.LastIndexByte(upToAny(text[:end], "/?#"), '@') + 1
	if !strings.Contains(text[:host], ":") { // only a password may contain a quote
		host = strings.LastIndexByte(upToAny(text[:host], "\""), '@') + 1
	}
	if host > 0 {
		shown = Hidden + "@"
	}
	from := host + len(upToAny(text[host:end], "/?#\""))
	shown += text[host:from]
	// A path is quoted if it contains a character that would end it in an id.
	if path, size := quotedPrefix(text[from:]); size > 0 && strings.HasPrefix(text[from+size:], "#") {
		shown += strconv.Quote(HidePath(path))
		from += size
		end = blank(text, max(end, from))
	}
	if i := strings.IndexByte(text[from:end], '#'); i >= 0 {
		if fields, size := hideFields(text[from+i:]); size > 0 {
			shown += HidePath(text[from:from+i]) + fields
			from += i + size
			end = blank(text, max(end, from))
		}
	}
	rest := hideVariablesInSentence(text[from:end]) // first, because a value may end like a sentence
	url := strings.TrimRight(rest, punctuation)
	return shown + eachPiece(url, hidePiece) + rest[len(url):], end
}

// punctuation has the characters of a sentence that may follow a URL without a blank.
const punctuation = ".,:;!)]}'\"<>`"

// quotedPrefix returns the value of the quoted text at the start of s, and its size in s. That is 0 unless it is quoted as in an id.
func quotedPrefix(s string) (value string, size int) {
	quoted, _ := strconv.QuotedPrefix(s)
	if value, err := strconv.Unquote(quoted); err == nil && strconv.Quote(value) == quoted {
		return value, len(quoted)
	}
	return "", 0
}

// upToAny returns s up to the first of these characters, or all of it.
func upToAny(s, chars string) string {
	if i := strings.IndexAny(s, chars); i >= 0 {
		return s[:i]
	}
	return s
}

// blank returns the position of the next blank in a text, or its end.
func blank(text string, from int) int {
	if i := strings.IndexFunc(text[from:], func(r rune) bool { return r <= ' ' }); i >= 0 {
		return from + i
	}
	return len(text)
}

// hideFields hides secrets in the fields of an id after #: KEY="VALUE", separated by &. size is 0 if there are none.
func hideFields(text string) (shown string, size int) {
	var out strings.Builder
	words := 0 // of the command
	for size < len(text) && (text[size] == '#' && size == 0 || text[size] == '&' && size > 0) {
		from := size + 1
		for from < len(text) && (text[from] == '_' || 'a' <= text[from] && text[from] <= 'z' || '0' <= text[from] && text[from] <= '9') {
			from++
		}
		if !strings.HasPrefix(text[from:], "=\"") {
			break
		}
		key := text[size+1 : from]
		quoted, err := strconv.QuotedPrefix(text[from+1:])
		if err != nil {
			break
		}
		value, _ := strconv.Unquote(quoted)
		switch key {
		case "data", "send", "send_hex":
			value = Hidden
		case "command":
			if words++; words > 1 {
				value = Hidden
			}
		case "header":
			if name, field, ok := strings.Cut(value, ": "); ok {
				value = name + ": " + HideHeader(name, field)
			}
		case "expect_header", "json":
			if name, wanted, ok := strings.Cut(value, " "); ok {
				value = name + " " + HideVariables(wanted)
			}
			value = Hide(value)
		case "body", "body_not", "greeting", "expect":
			value = Hide(HideVariables(value))
		default:
			value = Hide(value)
		}
		if isLaterArgument := key == "command" && words > 2; !isLaterArgument { // as in HideCommand
			out.WriteString(text[size:from+1] + strconv.Quote(value))
		}
		size = from + 1 + len(quoted)
	}
	return out.String(), size
}

// MinToken is the smallest length of an API token in bytes. Shorter ones could be guessed.
const MinToken = 16
