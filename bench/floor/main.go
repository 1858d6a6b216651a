// Command floor stands in for a member and does only what no durable store can leave out of a put: it reads the
// request, sends it to the followers, writes it to a log, syncs that, waits until a quorum has done the same, and
// answers. It decodes nothing, keeps nothing and elects nobody. In each member one goroutine does it all, in system
// calls that block, so that nothing is handed over on the way.
//
// What it takes is what machine, kernel and client take. A ratio to etcd that it misses is not to be had on that
// machine by a faster store with a log of this kind: see "bench compare -floor". That holds for one client only,
// for it does not batch.
//
// Of a member's flags it reads name, data-dir, the two listen URLs and initial-cluster. The first name leads.
package main

import (
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
)

func main() {
	flags := map[string]string{}
	for _, arg := range os.Args[1:] {
		name, value, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		flags[name] = strings.ReplaceAll(value, "http://", "")
	}
	fmt.Fprintln(os.Stderr, "floor:", run(flags))
	os.Exit(1)
}

// run serves until something fails.
func run(flags map[string]string) error {
	peers := map[string]string{}
	for pair := range strings.SplitSeq(flags["initial-cluster"], ",") {
		name, address, _ := strings.Cut(pair, "=")
		peers[name] = address
	}
	leader := slices.Min(slices.Collect(maps.Keys(peers)))
	leads := flags["name"] == leader
	l, err := newLog(flags["data-dir"])
	if err != nil {
		return err
	}
	failed := make(chan error, 2)
	if !leads {
		go func() { failed <- l.follow(peers[leader]) }()
	} else if err := l.lead(flags["listen-peer-urls"], len(peers)-1); err != nil {
		return err
	}
	clients, err := net.Listen("tcp", flags["listen-client-urls"])
	if err != nil {
		return err
	}
	go func() { failed <- serve(clients, l, leads) }()
	return <-failed
}

// blocking takes c away from Go's poller: who reads from the file sleeps in the kernel.
func blocking(c net.Conn) (*os.File, error) {
	defer c.Close()
	polled, err := c.(*net.TCPConn).File()
	if err != nil {
		return nil, err
	}
	defer polled.Close()
	fd, err := syscall.Dup(int(polled.Fd())) // Fd makes it block
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), polled.Name()), nil
}
