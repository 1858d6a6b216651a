package mailbox_test

import (
	"context"
	"errors"
	"fmt"

	"sluice/mailbox"
)

// The sender chooses what happens when the mailbox is full. The receiver takes everything that is queued as one batch.
func Example() {
	ctx := context.Background()
	box := mailbox.New[string](mailbox.Config{Name: "jobs", Capacity: 2})

	sender := box.Sender(mailbox.Refuse)
	for _, job := range []string{"a", "b", "c"} {
		if err := sender.Send(ctx, job); errors.Is(err, mailbox.ErrFull) {
			fmt.Println("no room for", job)
		}
	}
	box.Close()

	for {
		batch, err := box.Receiver().Receive(ctx, nil)
		if err != nil { // closed and empty
			break
		}
		fmt.Println("received", batch)
	}
	// Output:
	// no room for c
	// received [a b]
}
