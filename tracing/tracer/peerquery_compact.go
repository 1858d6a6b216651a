package tracer

import (
	"encoding/binary"
	"fmt"
	"math"

	"sluice/internal/loads"
)

// This file has the compact form of wireAnswers. Numbers are varints, and each time is relative to the one before it.
// What the stories have in common is sent once. The form has no room for unknown fields, so a new field needs a new
// compactVersion.

// compactVersion is the first byte of the form.
const compactVersion = 1

// compactCodec encodes or decodes. Each of its methods does both, so that the two directions cannot differ.
type compactCodec struct {
	decoding bool
	data     []byte // the output so far, or the remaining input
	damaged  bool
	time     int64 // the latest one

	members dictionary[uint64]
	words   dictionary[string]
	stalls  dictionary[stall]
	pauses  dictionary[wireStamp]
	loads   dictionary[*loads.Traffic]
	floors  dictionary[*floors]
}

func encodeCompact(w *wireAnswers) []byte {
	c := compactCodec{data: []byte{compactVersion}}
	c.response(w)
	return c.data
}

// decodeCompact takes a body that begins with compactVersion.
func decodeCompact(body []byte) (wireAnswers, error) {
	c, w := compactCodec{decoding: true, data: body[1:]}, wireAnswers{}
	c.response(&w)
	if c.damaged || len(c.data) > 0 || len(body) > keepBytesMax {
		return wireAnswers{}, fmt.Errorf("%w: invalid compact response", ErrKeep)
	}
	return w, nil
}

func (c *compactCodec) response(w *wireAnswers) {
	c.int((*int64)(&w.rest))
	codeList(c, &w.List, questionsMax, c.story)
}

func (c *compactCodec) story(s *wireStory) {
	stamps := [...]**wireStamp{&s.Append, &s.Persist, &s.Commit, &s.Apply, &s.Round, &s.Lease}
	var has [len(stamps)]bool
	for i, stamp := range stamps {
		has[i] = *stamp != nil
	}
	hasLoad, hasFloors := s.Load != nil, s.Floors != nil
	c.flags(&has[0], &has[1], &has[2], &has[3], &has[4], &has[5], &hasLoad, &hasFloors, &s.Felt, &s.DiskBound, &s.NoSpans)
	for i, stamp := range stamps {
		if has[i] {
			c.stamp(allocate(stamp))
		}
	}
	codeList(c, &s.Persisted, chainMax, c.stamp)
	codeList(c, &s.Applied, chainMax, c.stamp)
	codeList(c, &s.Acks, acksMax, c.stamp)
	codeList(c, &s.Pauses, pausesMax, func(p *wireStamp) { c.pauses.code(c, p, c.stamp) })
	codeList(c, &s.Stalls, storyStallsMax, func(st *stall) { c.stalls.code(c, st, c.stall) })
	c.word((*string)(&s.Job))
	if hasLoad {
		c.loads.code(c, &s.Load, func(l **loads.Traffic) { c.load(allocate(l)) })
	}
	if hasFloors {
		c.floors.code(c, &s.Floors, func(f **floors) { c.floorsOf(allocate(f)) })
	}
}

func (c *compactCodec) stamp(s *wireStamp) {
	hasIn, hasPeer, hasDisk, hasBytes := s.In != 0, s.Peer != 0, s.Write != 0 || s.Sync != 0, s.Bytes != 0
	hasHeartbeat := s.Heartbeat != 0
	c.flags(&hasIn, &hasPeer, &hasDisk, &hasBytes, &hasHeartbeat)
	if hasIn {
		c.moment(&s.In)
	}
	c.moment(&s.Out)
	c.uint(&s.Term)
	if hasPeer {
		c.member(&s.Peer)
	}
	if hasDisk {
		c.int(&s.Write)
		c.int(&s.Sync)
	}
	if hasBytes {
		c.int(&s.Bytes)
	}
	if hasHeartbeat {
		c.uint(&s.Heartbeat)
	}
}

func (c *compactCodec) stall(s *stall) {
	c.moment(&s.From)
	c.moment(&s.To)
	c.int(&s.Lost)
	c.int(&s.Longest)
	c.word(&s.Cause)
}

func (c *compactCodec) load(l *loads.Traffic) {
	c.float(&l.Written)
	c.float(&l.Events)
	for _, flow := range []*loads.Flow{&l.Heaviest, &l.Busiest, &l.Lightest} {
		client := uint64(flow.Client)
		c.uint(&client)
		if c.decoding {
			flow.Client = uint32(client)
		}
		c.float(&flow.Rate)
		c.float(&flow.InFlight)
		c.float(&flow.Size)
	}
}

func (c *compactCodec) floorsOf(f *floors) {
	type ack struct {
		peer  uint64
		floor int64
	}
	var acks []ack
	for peer, floor := range f.Acks {
		acks = append(acks, ack{peer, floor})
	}
	c.int(&f.Sync)
	c.int(&f.Round)
	codeList(c, &acks, 4*floorSamplesMax, func(a *ack) {
		c.member(&a.peer)
		c.int(&a.floor)
	})
	if c.decoding && len(acks) > 0 {
		f.Acks = map[uint64]int64{}
		for _, a := range acks {
			f.Acks[a.peer] = a.floor
		}
	}
}

func (c *compactCodec) member(id *uint64) { c.members.code(c, id, c.uint) }

func (c *compactCodec) word(word *string) {
	const wordBytesMax = 64
	c.words.code(c, word, func(word *string) {
		letters := []byte(*word)
		codeList(c, &letters, wordBytesMax, func(letter *byte) {
			n := uint64(*letter)
			c.uint(&n)
			*letter = byte(n)
		})
		*word = string(letters)
	})
}

func (c *compactCodec) flags(flags ...*bool) {
	var bits uint64
	for i, flag := range flags {
		if *flag {
			bits |= 1 << i
		}
	}
	c.uint(&bits)
	for i, flag := range flags {
		*flag = bits&(1<<i) != 0
	}
}

func (c *compactCodec) moment(t *int64) {
	delta := *t - c.time
	c.int(&delta)
	c.time += delta
	*t = c.time
}

// float keeps single precision. It does not write to a value that it encodes, which other goroutines may be reading.
func (c *compactCodec) float(v *float64) {
	bits := uint64(math.Float32bits(float32(*v)))
	c.uint(&bits)
	if c.decoding {
		*v = float64(math.Float32frombits(uint32(bits)))
	}
}

func (c *compactCodec) int(v *int64) {
	if !c.decoding {
		c.data = binary.AppendVarint(c.data, *v)
		return
	}
	value, n := binary.Varint(c.data)
	if n <= 0 {
		c.fail()
		return
	}
	*v, c.data = value, c.data[n:]
}

func (c *compactCodec) uint(v *uint64) {
	if !c.decoding {
		c.data = binary.AppendUvarint(c.data, *v)
		return
	}
	value, n := binary.Uvarint(c.data)
	if n <= 0 {
		c.fail()
		return
	}
	*v, c.data = value, c.data[n:]
}

// fail ends decoding: all further values are zero.
func (c *compactCodec) fail() { c.damaged, c.data = true, nil }

// codeList codes the first elements of a list, up to a limit.
func codeList[T any](c *compactCodec, list *[]T, limit int, element func(*T)) {
	n := uint64(min(len(*list), limit))
	c.uint(&n)
	if n > uint64(limit) {
		c.fail()
		return
	}
	if c.decoding && n > 0 {
		*list = make([]T, n)
	}
	for i := range n {
		element(&(*list)[i])
	}
}

func allocate[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

// dictionary codes a value in full the first time, and by its number afterwards.
type dictionary[T comparable] struct {
	numbers map[T]uint64 // while encoding; they start at 1
	values  []T          // while decoding
}

func (d *dictionary[T]) code(c *compactCodec, v *T, full func(*T)) {
	number := d.numbers[*v]
	c.uint(&number)
	switch {
	case number == 0 && c.decoding:
		full(v)
		d.values = append(d.values, *v)
	case number == 0:
		full(v)
		if d.numbers == nil {
			d.numbers = map[T]uint64{}
		}
		d.numbers[*v] = uint64(len(d.numbers) + 1)
	case c.decoding && number > uint64(len(d.values)):
		c.fail()
	case c.decoding:
		*v = d.values[number-1]
	}
}
