package rota

import (
	"hash/maphash"
	"iter"
	"slices"
	"sort"
	"strings"
)

// blockSize is how many items a block of a sortedList has at most.
const blockSize = 256

// sortable is an item of a sortedList.
type sortable interface{ sortKey() string }

func compareItems[T sortable](a, b *T) int { return strings.Compare((*a).sortKey(), (*b).sortKey()) }

// sortedList is a sorted list that never changes. A changed copy has the same blocks but for those with a change. So with 100,000 items a change costs
// little more than with 1,000. The zero value is empty.
type sortedList[T sortable] struct {
	blocks []listBlock[T] // none is empty
	n      int
}

// listBlock is a part of a sortedList. A search in a large list mostly waits for memory, so it reads first and tags, and only few items.
type listBlock[T sortable] struct {
	items []T
	first string // the key of the first item
	tags  string // for each item a byte of the hash of its key
}

func newListBlock[T sortable](items []T) listBlock[T] {
	first := items[0].sortKey()
	both := append(make([]byte, 0, len(first)+len(items)), first...)
	for i := range items {
		both = append(both, tagOfKey(items[i].sortKey()))
	}
	text := string(both)
	return listBlock[T]{items, text[:len(first)], text[len(first):]}
}

func tagOfKey(key string) byte { return byte(maphash.String(pseed, key)) }

// replacement adds an item to a sortedList, in place of the one that has the same place in the order. With removed, it only removes that one.
type replacement[T sortable] struct {
	item    T
	removed bool
}

// Len returns the number of items.
func (l sortedList[T]) Len() int { return l.n }

// sameList reports whether two lists are the same memory, or both empty.
func sameList[T sortable](a, b sortedList[T]) bool {
	return a.n == b.n && sameOrNone(a.blocks, b.blocks)
}

// blockFor returns the position of the last block that does not begin after a key, or -1.
func (l sortedList[T]) blockFor(key string) int {
	return sort.Search(len(l.blocks), func(i int) bool { return l.blocks[i].first > key }) - 1
}

// find returns the item with a key, or nil.
func (l sortedList[T]) find(key string) *T {
	at := l.blockFor(key)
	if at < 0 {
		return nil
	}
	block, tag := &l.blocks[at], tagOfKey(key)
	for i := 0; ; i++ {
		skip := strings.IndexByte(block.tags[i:], tag)
		if skip < 0 {
			return nil
		}
		if i += skip; block.items[i].sortKey() == key {
			return &block.items[i]
		}
	}
}

// position returns the position of the item with a key, and false if there is none: then it is the position that the item would have.
func (l sortedList[T]) position(key string) (int, bool) {
	at := l.blockFor(key)
	if at < 0 {
		return 0, false
	}
	i, found := slices.BinarySearchFunc(l.blocks[at].items, key, func(x T, key string) int { return strings.Compare(x.sortKey(), key) })
	for _, block := range l.blocks[:at] {
		i += len(block.items)
	}
	return i, found
}

// all yields the items, which must not be changed.
func (l sortedList[T]) all() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for _, block := range l.blocks {
			for i := range block.items {
				if !yield(&block.items[i]) {
					return
				}
			}
		}
	}
}

// with returns a list with these replacements, which are sorted.
func (l sortedList[T]) with(by []replacement[T]) sortedList[T] {
	if len(by) == 0 {
		return l
	}
	out := listBuilder[T]{blocks: make([]listBlock[T], 0, len(l.blocks)+len(by)/blockSize+1)}
	for i, block := range l.blocks {
		here := len(by) // so many belong into this block
		if i+1 < len(l.blocks) {
			here = sort.Search(len(by), func(j int) bool { return by[j].item.sortKey() >= l.blocks[i+1].first })
		}
		if here == 0 {
			out.keep(block)
			continue
		}
		out.merge(block.items, by[:here])
		by = by[here:]
	}
	out.merge(nil, by)
	out.close()
	return sortedList[T]{out.blocks, out.n}
}

// listBuilder makes the blocks of a sortedList.
type listBuilder[T sortable] struct {
	blocks []listBlock[T]
	n      int
	open   []T // items that are in no block yet
}

// keep adds a block as it is, or its items if the block before would be small without them.
func (b *listBuilder[T]) keep(block listBlock[T]) {
	if 0 < len(b.open) && len(b.open) < blockSize/2 {
		b.open = append(b.open, block.items...)
		return
	}
	b.close()
	b.blocks, b.n = append(b.blocks, block), b.n+len(block.items)
}

func (b *listBuilder[T]) merge(items []T, by []replacement[T]) {
	b.open = slices.Grow(b.open, len(items)+len(by))
	for i := range by {
		r := &by[i]
		for len(items) > 0 && compareItems(&items[0], &r.item) < 0 {
			b.open, items = append(b.open, items[0]), items[1:]
		}
		if len(items) > 0 && compareItems(&items[0], &r.item) == 0 {
			items = items[1:]
		}
		if !r.removed {
			b.open = append(b.open, r.item)
		}
	}
	b.open = append(b.open, items...)
}

// close makes blocks of about the same size from the open items.
func (b *listBuilder[T]) close() {
	for count := (len(b.open) + blockSize - 1) / blockSize; count > 0; count-- {
		size := (len(b.open) + count - 1) / count
		items := make([]T, size) // without unused capacity
		copy(items, b.open)
		b.blocks, b.n, b.open = append(b.blocks, newListBlock(items)), b.n+size, b.open[size:]
	}
	b.open = nil
}

// eachDifference calls visit for the items that are only in one of two lists, then with nil for the other, and for those that are in both but not in the
// same block. It skips blocks that both have.
func eachDifference[T sortable](a, b sortedList[T], visit func(x, y *T)) {
	x, y := a.Cursor(), b.Cursor()
	for len(x.blocks) > 0 || len(y.blocks) > 0 {
		if x.at == 0 && y.at == 0 && len(x.blocks) > 0 && len(y.blocks) > 0 && sameSlice(x.blocks[0].items, y.blocks[0].items) {
			x.blocks, y.blocks = x.blocks[1:], y.blocks[1:]
			continue
		}
		was, is := x.item(), y.item()
		switch {
		case is == nil || was != nil && compareItems(was, is) < 0:
			visit(was, nil)
			x.next()
		case was == nil || compareItems(was, is) > 0:
			visit(nil, is)
			y.next()
		default:
			visit(was, is)
			x.next()
			y.next()
		}
	}
}

// listCursor is a place in a sortedList.
type listCursor[T sortable] struct {
	blocks []listBlock[T] // from the present one
	at     int            // in the present block
}

// Cursor returns the place of the first item.
func (l sortedList[T]) Cursor() listCursor[T] { return listCursor[T]{blocks: l.blocks} }

// item returns the item at this place, or nil at the end.
func (c *listCursor[T]) item() *T {
	if len(c.blocks) == 0 {
		return nil
	}
	return &c.blocks[0].items[c.at]
}

func (c *listCursor[T]) next() {
	if c.at++; c.at == len(c.blocks[0].items) {
		c.blocks, c.at = c.blocks[1:], 0
	}
}
