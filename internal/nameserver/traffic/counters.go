package traffic

import (
	"sync"
	"sync/atomic"
)

// table has a counter for each known key, by linear probing. One goroutine at a time may insert keys, while all may count.
type table struct {
	slots []slot
	used  int
}

type slot struct{ key, count atomic.Uint64 }

// newTable returns a table with these keys, and room for a quarter more.
func newTable(keys []Key) *table {
	t := &table{slots: make([]slot, 64+len(keys)*3/2)}
	for _, k := range keys {
		t.insert(k)
	}
	return t
}

// find returns the slot of a key, or the free one that it would get.
func (t *table) find(k Key) (s *slot, found bool) {
	for i := k.index(len(t.slots)); ; i++ {
		if i == len(t.slots) {
			i = 0
		}
		if has := Key(t.slots[i].key.Load()); has == k || has == 0 {
			return &t.slots[i], has != 0
		}
	}
}

func (t *table) hasRoomFor(keys int) bool { return t.used+keys <= len(t.slots)*5/6 }

func (t *table) insert(k Key) {
	if s, found := t.find(k); !found {
		s.key.Store(uint64(k))
		t.used++
	}
}

// add ignores an unknown key.
func (t *table) add(k Key, n uint64) {
	if s, found := t.find(k); found {
		s.count.Add(n)
	}
}

func (t *table) count(k Key) uint64 {
	if s, found := t.find(k); found {
		return s.count.Load()
	}
	return 0
}

// all yields the counts above 0.
func (t *table) all(yield func(Key, uint64) bool) {
	for i := range t.slots {
		if n := t.slots[i].count.Load(); n > 0 && !yield(Key(t.slots[i].key.Load()), n) {
			return
		}
	}
}

// shard has one processor's counts since the last collect, because a counter that several processors write is slow. Frequent keys come early, and so get
// its places. The others are counted in the table, where they are so many that two processors seldom meet.
type shard struct {
	sync.Mutex
	used    bool
	buckets *shardBuckets
	_       [128]byte // keeps the next lock out of this cache line
}

// shardBuckets has one cache line for each bucket.
type shardBuckets [512][4]shardCount

type shardCount struct {
	key   Key
	count uint64
}

// add returns false if there is no place for the key.
func (s *shard) add(k Key) bool {
	bucket := &s.buckets[k.index(len(s.buckets))]
	for i := range bucket {
		if c := &bucket[i]; c.key == k || c.key == 0 {
			c.key, c.count, s.used = k, c.count+1, true
			return true
		}
	}
	return false
}

func (s *shard) moveTo(t *table) {
	s.Lock()
	defer s.Unlock()
	if !s.used {
		return
	}
	for i := range s.buckets {
		for _, c := range s.buckets[i] {
			if c.key != 0 {
				t.add(c.key, c.count)
			}
		}
	}
	clear(s.buckets[:])
	s.used = false
}

// counters has the number of answers for each key. Calls of collect and replace must not overlap.
type counters struct {
	table  atomic.Pointer[table] // who counts in it has locked a shard
	shards []shard
}

func newCounters(processors int) *counters {
	c := &counters{shards: make([]shard, processors+1)} // one is free while collect has another
	for i := range c.shards {
		c.shards[i].buckets = new(shardBuckets)
	}
	c.table.Store(newTable(nil))
	return c
}

// collect returns the table, with all that was flushed before.
func (c *counters) collect() *table {
	t := c.table.Load()
	for i := range c.shards {
		c.shards[i].moveTo(t)
	}
	return t
}

// replace goes on with another table. Keys that both have keep their counts.
func (c *counters) replace(next *table) {
	old := c.table.Swap(next)
	c.collect() // it has had each lock, so nobody counts in the old table any more
	for k, n := range old.all {
		next.add(k, n)
	}
}

// Batch has answers of one goroutine that are not counted yet. The zero value is empty.
type Batch struct {
	keys  [64]Key
	size  int
	shard int // the last one that was free
}

// Count adds an answer to a batch. It is counted by the next Flush at the latest.
func (m *Meter) Count(b *Batch, k Key) {
	if b.size == len(b.keys) {
		m.Flush(b)
	}
	b.keys[b.size] = k
	b.size++
}

// Flush counts the answers of a batch, and empties it. It does not allocate.
func (m *Meter) Flush(b *Batch) {
	if b.size == 0 {
		return
	}
	s := m.counters.lockShard(b)
	defer s.Unlock()
	t, rest := m.counters.table.Load(), b.keys[:0]
	for _, k := range b.keys[:b.size] {
		if !s.add(k) {
			rest = append(rest, k)
		}
	}
	for _, k := range rest {
		t.slots[k.index(len(t.slots))].key.Load() // the processor waits for the memory of all keys together
	}
	for _, k := range rest {
		t.add(k, 1)
	}
	b.size = 0
}

// lockShard locks the shard of a batch. If that is in use, the batch moves to the next one, so goroutines that run at the same time soon have one each.
func (c *counters) lockShard(b *Batch) *shard {
	for range c.shards {
		if s := &c.shards[b.shard]; s.TryLock() {
			return s
		}
		b.shard = (b.shard + 1) % len(c.shards)
	}
	c.shards[b.shard].Lock()
	return &c.shards[b.shard]
}
