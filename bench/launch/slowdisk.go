package launch

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// SlowDisk delays every sync of one member, or of all. The process that starts the members holds their syncs from
// outside, so the member itself has no such setting. The zero value delays nothing.
type SlowDisk struct {
	Member int // 1 for m1; 0 for all
	Delay  time.Duration
}

// Set parses a delay for all members, such as 5ms, or for one, such as m1=300ms.
func (s *SlowDisk) Set(text string) error {
	invalid := errors.New("expected a duration for all members, such as 5ms, or for one, such as m1=300ms")
	*s = SlowDisk{}
	name, delay, named := strings.Cut(text, "=")
	if named {
		number, err := strconv.Atoi(strings.TrimPrefix(name, "m"))
		if err != nil || number < 1 || name != fmt.Sprint("m", number) {
			return invalid
		}
		s.Member, text = number, delay
	}
	var err error
	if s.Delay, err = time.ParseDuration(text); err != nil || s.Delay < 0 {
		return invalid
	}
	return nil
}

// Check rejects a member that a cluster of this size lacks.
func (s *SlowDisk) Check(count int) error {
	if s.Member > count {
		return fmt.Errorf("--slow-disk names m%d, so it needs --members %[1]d or more", s.Member)
	}
	return nil
}

// String describes the delay in a clause, which is empty without one.
func (s *SlowDisk) String() string {
	switch {
	case s.Delay == 0:
		return ""
	case s.Member == 0:
		return fmt.Sprintf("every sync takes %v longer", s.Delay)
	}
	return fmt.Sprintf("every sync of m%d takes %v longer", s.Member, s.Delay)
}

func (s *SlowDisk) apply(c *Cluster) {
	for i, d := range c.Members {
		if s.Delay > 0 && (s.Member == 0 || s.Member == i+1) {
			d.ControlSyncs()(s.Delay)
		}
	}
}
