package rpc

import (
	"sluice/server/internal/response"
)

// PoisonPool is a Config.Buffers for tests. A freed buffer is overwritten and never reused, so a use after free
// reads garbage and triggers the race detector. A double free panics.
type PoisonPool response.PoisonPool

// NewPoisonPool returns an empty pool.
func NewPoisonPool() *PoisonPool { return (*PoisonPool)(response.NewPoisonPool()) }

// Get returns a new buffer of length n.
func (p *PoisonPool) Get(n int) *[]byte { return (*response.PoisonPool)(p).Get(n) }

// Put overwrites the buffer.
func (p *PoisonPool) Put(b *[]byte) { (*response.PoisonPool)(p).Put(b) }

// Out returns the number of outstanding buffers.
func (p *PoisonPool) Out() int { return (*response.PoisonPool)(p).Out() }
