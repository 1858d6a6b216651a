package process

import (
	"errors"
	"fmt"
	"net"
)

// front is the proxy of one member's peer URL.
type front struct {
	name, address, target string
	listener              net.Listener
}

// listen requires l.mu.
func (l *Links) listen(f *front) error {
	listener, err := net.Listen("tcp", f.address)
	if err != nil {
		return fmt.Errorf("listen for %s: %w", f.name, err)
	}
	f.listener = listener
	go l.accept(listener, f.name, f.target)
	return nil
}

// ClosePort makes every dial to a member fail until reopen is called, and closes the connections that could carry
// requests to it. Its open Raft streams continue. Unlike after Refuse, a dialler knows that it has sent nothing.
func (l *Links) ClosePort(name string) (reopen func() error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var closed []*front
	for _, f := range l.fronts {
		if f.name == name {
			_ = f.listener.Close() // it may be closed already
			closed = append(closed, f)
		}
	}
	for c, w := range l.conns {
		if w.to == name && !w.stream {
			_ = c.Close() // likewise
		}
	}
	return func() (err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, f := range closed {
			err = errors.Join(err, l.listen(f))
		}
		return err
	}
}
