package fleet

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	// A value starts with Kubernetes' magic number and a stamp.
	magic       = "k8s\x00"
	headerBytes = len(magic) + 8 + 1
	corpusBytes = 1 << 20
)

// stamp tells a watcher when a write was due, and in which phase. Values of the fill have the zero stamp.
type stamp struct {
	due   time.Duration // since the Runner's epoch
	phase uint8
}

func parseStamp(header *[headerBytes]byte) stamp {
	return stamp{time.Duration(binary.BigEndian.Uint64(header[len(magic):])), header[headerBytes-1]}
}

// corpus is text like that of Kubernetes objects: repeated field names between unique identifiers. A value is a part
// of it, so that making one costs a copy.
type corpus []byte

func newCorpus() corpus {
	g := rand.New(rand.NewPCG(1, 1))
	text := make([]byte, 0, corpusBytes+2048)
	for len(text) < corpusBytes {
		app := fmt.Sprintf("service-%d", g.IntN(500))
		text = fmt.Appendf(text, "\n\x12%[1]s-%08[2]x\x1a\x0dnamespace-%03[3]d*$%08[4]x-%04[5]x-4%03[3]x-%012[6]x"+
			"Z\x1f\n\x16app.kubernetes.io/name\x12%[1]sZ\x1d\n\x11pod-template-hash\x12%08[2]x"+
			"\x8a\x01\n\x17kube-controller-manager\x12\x06Update\x1a\x02v1\x32\x08FieldsV1"+
			`{"f:metadata":{"f:labels":{".":{},"f:app.kubernetes.io/name":{}},"f:ownerReferences":{}},`+
			`"f:spec":{"f:containers":{"k:{\"name\":\"%[1]s\"}":{".":{},"f:image":{},"f:resources":{}}}}}`+
			"\x12\x60registry.example.com/%[1]s@sha256:%016[7]x%016[8]x%016[9]x%016[10]x"+
			"\n\x03cpu\x12\x06\n\x04%[3]dm\n\x06memory\x12\x07\n\x05%[5]dMi"+
			"\x1a\x2d/var/run/secrets/kubernetes.io/serviceaccount\x12\x1d\n\x0fContainersReady\x12\x04True",
			app, g.Uint32(), g.IntN(1000), g.Uint32(), g.IntN(1<<16), g.Uint64()>>16,
			g.Uint64(), g.Uint64(), g.Uint64(), g.Uint64())
	}
	return text
}

// appendValue appends the value of the n-th object of a resource. Sizes vary by a quarter around the mean.
func (c corpus) appendValue(dst []byte, r Resource, n int, s stamp) []byte {
	mean, h := r.valueBytes(), mix(n)
	size := mean*3/4 + int(h%uint64(mean/2+1)) - headerBytes
	from := int((h >> 32) % uint64(len(c)-size))
	dst = append(binary.BigEndian.AppendUint64(append(dst, magic...), uint64(s.due)), s.phase)
	return append(dst, c[from:from+size]...)
}

// mix maps each number to a different one that looks random. It is the finalizer of SplitMix64.
func mix(n int) uint64 {
	h := uint64(n) + 0x9e3779b97f4a7c15
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
