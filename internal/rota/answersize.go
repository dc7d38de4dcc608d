package rota

// MaxAnswer is the largest number of addresses of one family in an answer, and in an RRset of another name server. BIND does not accept more:
// its resolver answers SERVFAIL, and its server refuses the update (max-records-per-type, 100 by default). Clients may use such a resolver.
const MaxAnswer = 100

// AnswerSize is the largest size of an answer over UDP, in octets. It is not fragmented on any usual path (RFC 9715).
const AnswerSize = 1232

// MaxInAnswer returns how many addresses of one family an answer may hold, whatever its size.
func (p Policy) MaxInAnswer() int {
	if p.Answers > 0 {
		return min(p.Answers, MaxAnswer)
	}
	return MaxAnswer
}

// FitInAnswer returns how many addresses of type t an answer of rota's own name server holds, if the rest of the answer takes others octets.
// Without Policy.Answers, as many as fit into an answer over UDP. It is the same for every client, and for TCP.
func (p Policy) FitInAnswer(t Type, others int) int {
	if p.Answers > 0 {
		return p.MaxInAnswer()
	}
	return min(p.MaxInAnswer(), max(1, (AnswerSize-others)/AddressSize(t)))
}

// AddressSize returns the size of an A or AAAA record in octets if its name is compressed (RFC 1035 §4.1.3).
func AddressSize(t Type) int {
	if t == TypeAAAA {
		return 28
	}
	return 16
}

// MaxOPTSize is the size of the OPT record (RFC 6891) of an answer with a cookie (RFC 9018). Each answer of rota's own name server leaves room for
// it, so that all clients get the same number of addresses. A server that reads client subnets leaves room for one of those, too.
const MaxOPTSize = 11 + 4 + 24

// AnswerOverhead returns how many octets of an answer the header, the question for this name and the OPT record take.
func AnswerOverhead(n Name) int { return 12 + n.octets() + 4 + MaxOPTSize }
