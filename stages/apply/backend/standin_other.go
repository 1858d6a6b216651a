//go:build !linux

package backend

import (
	"errors"
	"os"

	bolt "go.etcd.io/bbolt"
)

func openWithStandIn(*os.File, int64, []byte, bolt.Options) (*bolt.DB, *os.File, error) {
	return nil, nil, errors.ErrUnsupported
}
