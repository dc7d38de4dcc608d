package nameserver

import "slices"

// pageSize is the number of values in a page. With 100,000 names, a clone and one changed page need about 1 KiB each.
const pageSize = 32

// pagedList is a list of fixed length that is cheap to clone: the clone shares each page until it changes a value there.
type pagedList[T any] struct {
	pages  []*[pageSize]T
	shared []bool // by page
	length int
}

func newPagedList[T any](length int) pagedList[T] {
	pages := make([]*[pageSize]T, (length+pageSize-1)/pageSize)
	for i := range pages {
		pages[i] = new([pageSize]T)
	}
	return pagedList[T]{pages, make([]bool, len(pages)), length}
}

// clone returns a list with the same values. From now on only the clone may be changed.
func (l *pagedList[T]) clone() pagedList[T] {
	return pagedList[T]{slices.Clone(l.pages), slices.Repeat([]bool{true}, len(l.pages)), l.length}
}

func (l *pagedList[T]) get(i int) T { return l.pages[uint(i)/pageSize][uint(i)%pageSize] }

func (l *pagedList[T]) set(i int, value T) {
	page := i / pageSize
	if l.shared[page] {
		own := *l.pages[page]
		l.pages[page], l.shared[page] = &own, false
	}
	l.pages[page][i%pageSize] = value
}
