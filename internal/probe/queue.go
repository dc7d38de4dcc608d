package probe

import "math"

// queue is a priority queue of targets by due time. A target is a number below the size of the queue: its place in the
// targetList. The queue is a heap in which each node has four children, which are adjacent in memory.
type queue struct {
	due    []int64  // of each target; never: it is not in the queue
	heap   []uint32 // targets
	places []uint32 // of each target in heap, if it is there
}

const never = math.MaxInt64

// changePlaces changes the numbers of the targets. Removed ones must not be in the queue, and new ones are not.
func (q *queue) changePlaces(c placeChange) {
	if c.isEmpty() {
		return
	}
	q.due, q.places = changePlaces(q.due, c, never), changePlaces(q.places, c, 0)
	for i, target := range q.heap {
		q.heap[i] = c.after(target)
	}
	if cap(q.heap) != cap(q.places) {
		q.heap = append(make([]uint32, 0, cap(q.places)), q.heap...)
	}
}

// remove takes a target out of the queue, if it is there.
func (q *queue) remove(target int) {
	if q.due[target] != never {
		q.set(target, math.MinInt64)
		q.pop(math.MinInt64)
	}
}

// set changes the due time of a target. If the target is not in the queue, it is added.
func (q *queue) set(target int, due int64) {
	was := q.due[target]
	q.due[target] = due
	if was == never {
		q.heap = append(q.heap, uint32(target))
		q.moveUp(len(q.heap)-1, uint32(target))
		return
	}
	if at := int(q.places[target]); due < was {
		q.moveUp(at, uint32(target))
	} else {
		q.moveDown(at, uint32(target))
	}
}

// first returns the earliest due time, or never.
func (q *queue) first() int64 {
	if len(q.heap) == 0 {
		return never
	}
	return q.due[q.heap[0]]
}

// pop removes the next target that is due and returns it with its due time. It returns false if none is due.
func (q *queue) pop(now int64) (target int, due int64, ok bool) {
	if len(q.heap) == 0 || q.first() > now {
		return 0, 0, false
	}
	target, due = int(q.heap[0]), q.first()
	q.due[target] = never
	n := len(q.heap) - 1
	last := q.heap[n]
	if q.heap = q.heap[:n]; n > 0 {
		q.moveDown(0, last)
	}
	return target, due, true
}

// moveUp puts a target at i, or above it if it is due before the targets there.
func (q *queue) moveUp(i int, target uint32) {
	due := q.due[target]
	for i > 0 {
		up := (i - 1) / 4
		if q.due[q.heap[up]] <= due {
			break
		}
		q.put(i, q.heap[up])
		i = up
	}
	q.put(i, target)
}

// moveDown puts a target at i, or below it if targets there are due before it.
func (q *queue) moveDown(i int, target uint32) {
	for {
		least, from, due := i, 4*i+1, q.due[target]
		for j := from; j < min(from+4, len(q.heap)); j++ {
			if d := q.due[q.heap[j]]; d < due {
				least, due = j, d
			}
		}
		if least == i {
			break
		}
		q.put(i, q.heap[least])
		i = least
	}
	q.put(i, target)
}

func (q *queue) put(i int, target uint32) { q.heap[i], q.places[target] = target, uint32(i) }
