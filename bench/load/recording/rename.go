package recording

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"slices"
)

// renamer replaces the bytes of keys, apart from slashes. Each byte is rotated within its class by a secret function of
// the bytes before it, so keys share a prefix exactly if they did before. The secret is never stored.
type renamer struct {
	block   cipher.Block
	classes [2][]byte // printable bytes, and the others
}

func newRenamer() *renamer {
	secret := make([]byte, aes.BlockSize)
	_, _ = rand.Read(secret) // it never fails
	r := new(renamer)
	r.block, _ = aes.NewCipher(secret) // its size is valid
	for b := range 256 {
		if b != '/' {
			r.classes[classOf(byte(b))] = append(r.classes[classOf(byte(b))], byte(b))
		}
	}
	return r
}

func classOf(b byte) int {
	if b > ' ' && b <= '~' {
		return 0
	}
	return 1
}

func (r *renamer) rename(key []byte) []byte {
	renamed := slices.Clone(key)
	var state [aes.BlockSize]byte
	for i, b := range key {
		r.block.Encrypt(state[:], state[:])
		if b != '/' {
			class := r.classes[classOf(b)]
			at, _ := slices.BinarySearch(class, b)
			renamed[i] = class[(uint64(at)+uint64(binary.LittleEndian.Uint32(state[:])))%uint64(len(class))]
		}
		state[0] ^= b
	}
	return renamed
}

// lease returns a number that is equal for equal IDs, and is 0 only for 0. An ID would let the file's reader revoke it.
func (r *renamer) lease(id int64) int64 {
	if id == 0 {
		return 0
	}
	block := [aes.BlockSize]byte{aes.BlockSize - 1: 1}
	binary.LittleEndian.PutUint64(block[:], uint64(id))
	r.block.Encrypt(block[:], block[:])
	return int64(binary.LittleEndian.Uint32(block[:])) + 1
}
