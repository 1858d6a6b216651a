package watch

import "context"

// These methods take the place of Run in a simulator, which calls them from one goroutine. None waits, as long as the
// stage's mailbox does not fill up.

// Runnable reports whether the loop would wake up.
func (s *Stage) Runnable() bool { return len(s.cfg.In.Ready())+len(s.flagged) > 0 }

// Step runs one turn of the loop.
func (s *Stage) Step() error {
	for _, signal := range []<-chan struct{}{s.cfg.In.Ready(), s.flagged} {
		if len(signal) > 0 {
			<-signal
		}
	}
	return s.turn()
}

// Runnable reports whether the worker has a scan.
func (w *Worker) Runnable() bool { return len(w.jobs) > 0 }

// Step carries out the scan of a runnable worker.
func (w *Worker) Step(ctx context.Context) error {
	return w.serve(ctx, <-w.jobs, new(w.stage.cfg.Requests.Pace()))
}
