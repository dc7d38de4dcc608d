package rota

import "strings"

// maxTextBlock is the largest size of a block in textBlocks, in bytes. A block stays in memory as long as one of its texts.
const maxTextBlock = 16 << 10

// textBlocks copies many short texts into few blocks of memory. Alone, each would lie between others that are thrown away, and keep their memory from being given back
// to the system. The zero value is empty. It must not be copied.
type textBlocks struct {
	block strings.Builder
	size  int // of the block
}

// add returns a copy of a text.
func (b *textBlocks) add(text string) string {
	if b.block.Cap()-b.block.Len() < len(text) {
		b.size = min(max(2*b.size, 256), maxTextBlock)
		b.block.Reset()
		b.block.Grow(max(b.size, len(text)))
	}
	from := b.block.Len()
	b.block.WriteString(text)
	return b.block.String()[from:]
}

// gatherTexts copies the texts of transitions and their lists into blocks, in the order of the transitions: a caller that keeps the first ones keeps only the first blocks.
func gatherTexts(all []Transition) {
	var texts textBlocks
	var room []string
	for i := range all {
		for _, list := range []*[]string{&all[i].Before, &all[i].After, &all[i].Why} {
			n := len(*list)
			if n == 0 {
				continue
			}
			if len(room) < n {
				room = make([]string, max(n, 512))
			}
			for j, text := range *list {
				room[j] = texts.add(text)
			}
			*list, room = room[:n:n], room[n:]
		}
	}
}
