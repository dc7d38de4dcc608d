package rota

import (
	"iter"
	"slices"
	"sort"
)

// blockSize is how many items a block of a sortedList has at most.
const blockSize = 256

// sortedList is a sorted list that never changes. A changed copy has the same blocks but for those with a change. So with 100,000 items a change costs
// little more than with 1,000. The zero value is empty.
type sortedList[T any] struct {
	blocks [][]T // none is empty
	n      int
}

// replacement adds an item to a sortedList, in place of the one that has the same place in the order. With removed, it only removes that one.
type replacement[T any] struct {
	item    T
	removed bool
}

// sameList reports whether two lists are the same memory, or both empty.
func sameList[T any](a, b sortedList[T]) bool { return a.n == b.n && sameOrNone(a.blocks, b.blocks) }

// find returns the first item for which order returns 0, or nil. order compares an item with the wanted one.
func (l sortedList[T]) find(order func(*T) int) *T {
	from, to := 0, len(l.blocks) // the first item that is not below the wanted one is in the last block that begins below it, or begins the next one
	for from < to {
		if at := (from + to) / 2; order(&l.blocks[at][0]) < 0 {
			from = at + 1
		} else {
			to = at
		}
	}
	if from > 0 {
		block := l.blocks[from-1]
		low, high := 0, len(block)
		for low < high {
			if at := (low + high) / 2; order(&block[at]) < 0 {
				low = at + 1
			} else {
				high = at
			}
		}
		if low < len(block) {
			if order(&block[low]) == 0 {
				return &block[low]
			}
			return nil
		}
	}
	if from < len(l.blocks) && order(&l.blocks[from][0]) == 0 {
		return &l.blocks[from][0]
	}
	return nil
}

// position returns the position of the item for which order returns 0, and false if there is none. order is as for find.
func (l sortedList[T]) position(order func(*T) int) (int, bool) {
	before := 0
	for _, block := range l.blocks {
		if order(&block[len(block)-1]) >= 0 {
			i := sort.Search(len(block), func(i int) bool { return order(&block[i]) >= 0 })
			return before + i, order(&block[i]) == 0
		}
		before += len(block)
	}
	return before, false
}

// all yields the items, which must not be changed.
func (l sortedList[T]) all() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for _, block := range l.blocks {
			for i := range block {
				if !yield(&block[i]) {
					return
				}
			}
		}
	}
}

// with returns a list with these replacements, which are sorted.
func (l sortedList[T]) with(by []replacement[T], order func(a, b *T) int) sortedList[T] {
	if len(by) == 0 {
		return l
	}
	out := listBuilder[T]{blocks: make([][]T, 0, len(l.blocks)+len(by)/blockSize+1)}
	for i, block := range l.blocks {
		here := len(by) // so many belong into this block
		if i+1 < len(l.blocks) {
			next := &l.blocks[i+1][0]
			here, _ = slices.BinarySearchFunc(by, next, func(r replacement[T], next *T) int { return order(&r.item, next) })
		}
		if here == 0 {
			out.keep(block)
			continue
		}
		out.merge(block, by[:here], order)
		by = by[here:]
	}
	out.merge(nil, by, order)
	out.close()
	return sortedList[T]{out.blocks, out.n}
}

// listBuilder makes the blocks of a sortedList.
type listBuilder[T any] struct {
	blocks [][]T
	n      int
	open   []T // items that are in no block yet
}

// keep adds a block as it is, or its items if the block before would be small without them.
func (b *listBuilder[T]) keep(block []T) {
	if 0 < len(b.open) && len(b.open) < blockSize/2 {
		b.open = append(b.open, block...)
		return
	}
	b.close()
	b.blocks, b.n = append(b.blocks, block), b.n+len(block)
}

func (b *listBuilder[T]) merge(items []T, by []replacement[T], order func(a, b *T) int) {
	b.open = slices.Grow(b.open, len(items)+len(by))
	for i := range by {
		r := &by[i]
		for len(items) > 0 && order(&items[0], &r.item) < 0 {
			b.open, items = append(b.open, items[0]), items[1:]
		}
		if len(items) > 0 && order(&items[0], &r.item) == 0 {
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
		block := make([]T, size) // without unused capacity
		copy(block, b.open)
		b.blocks, b.n, b.open = append(b.blocks, block), b.n+size, b.open[size:]
	}
	b.open = nil
}

// eachDifference calls visit for the items that are only in one of two lists, then with nil for the other, and for those that are in both but not in the
// same block. It skips blocks that both have.
func eachDifference[T any](a, b sortedList[T], order func(x, y *T) int, visit func(x, y *T)) {
	x, y := listCursor[T]{blocks: a.blocks}, listCursor[T]{blocks: b.blocks}
	for len(x.blocks) > 0 || len(y.blocks) > 0 {
		if x.at == 0 && y.at == 0 && len(x.blocks) > 0 && len(y.blocks) > 0 && sameSlice(x.blocks[0], y.blocks[0]) {
			x.blocks, y.blocks = x.blocks[1:], y.blocks[1:]
			continue
		}
		was, is := x.item(), y.item()
		switch {
		case is == nil || was != nil && order(was, is) < 0:
			visit(was, nil)
			x.next()
		case was == nil || order(was, is) > 0:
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
type listCursor[T any] struct {
	blocks [][]T // from the present one
	at     int   // in the present block
}

// item returns the item at this place, or nil at the end.
func (c *listCursor[T]) item() *T {
	if len(c.blocks) == 0 {
		return nil
	}
	return &c.blocks[0][c.at]
}

func (c *listCursor[T]) next() {
	if c.at++; c.at == len(c.blocks[0]) {
		c.blocks, c.at = c.blocks[1:], 0
	}
}
