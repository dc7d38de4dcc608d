package migrate

import "fmt"

// notes are what a person has to know about a conversion. Each text is listed once.
type notes struct {
	lost        []string
	changes     []string
	differences []string
	seen        map[string]bool
}

// lose names something that the input asks for and that rota will not do: a name, a check, a filter. It is also right for what is not understood.
func (n *notes) lose(format string, args ...any) { n.note(&n.lost, format, args...) }

// change asks the user to do something before rota runs, mostly to write what the input does not say.
func (n *notes) change(format string, args ...any) { n.note(&n.changes, format, args...) }

// differ says where rota does the same job in another way, or needs no setting for it.
func (n *notes) differ(format string, args ...any) { n.note(&n.differences, format, args...) }

func (n *notes) note(to *[]string, format string, args ...any) {
	if n.seen == nil {
		n.seen = map[string]bool{}
	}
	if text := fmt.Sprintf(format, args...); !n.seen[text] {
		n.seen[text] = true
		*to = append(*to, text)
	}
}

// urgent returns the notes for the terminal and the top of the file.
func (n *notes) urgent() []string {
	var out []string
	for _, text := range n.lost {
		out = append(out, "LOST: "+text)
	}
	for _, text := range n.changes {
		out = append(out, "CHANGE: "+text)
	}
	return out
}
