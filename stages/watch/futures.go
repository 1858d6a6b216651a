package watch

import "slices"

// futures is a heap of the watchers that wait for a future revision, earliest start first. It implements
// heap.Interface.
type futures []*watcher

func (f futures) Len() int           { return len(f) }
func (f futures) Less(i, j int) bool { return f[i].next < f[j].next }

func (f futures) Swap(i, j int) {
	f[i], f[j] = f[j], f[i]
	f[i].slot, f[j].slot = i, j
}

func (f *futures) Push(x any) {
	w := x.(*watcher)
	w.slot = len(*f)
	*f = append(*f, w)
}

func (f *futures) Pop() any {
	last := len(*f) - 1
	w := (*f)[last]
	*f = slices.Delete(*f, last, last+1)
	return w
}
