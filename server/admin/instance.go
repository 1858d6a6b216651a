package admin

import (
	"crypto/rand"
	"sync"
)

// Instance returns the identifier of this process, which is random. Member IDs cannot serve for this, because they are
// equal in clusters that were started with equal flags.
var Instance = sync.OnceValue(rand.Text)
