//go:build !linux

package network

import (
	"errors"
	"net"
)

func (n *namespace) do(func() error) error { return errors.ErrUnsupported }

func newNamespace(net.IP) (*namespace, error) { return nil, errors.ErrUnsupported }
