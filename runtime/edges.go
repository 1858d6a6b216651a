package runtime

import "sluice/mailbox"

// Edge is one way from a loop to a mailbox of another.
type Edge struct {
	From, To string // stages or workers, named as in profiles; "rpc" is every caller of a member
	What     string
	Full     mailbox.Full
	// Reserved says that the room is held in advance. Such an edge never waits, so it can lead backwards without
	// forming a cycle.
	Reserved bool
}

// Blocking is an edge whose sender waits for the receiver. Blocking edges must not form a cycle.
func Blocking(to, what string) Edge { return Edge{To: to, What: what, Full: mailbox.Wait} }

// Reserved is an edge that always has room, because the sender holds a credit or responds to a request.
func Reserved(to, what string) Edge {
	return Edge{To: to, What: what, Full: mailbox.Refuse, Reserved: true}
}

// ReservedOrDropped is a reserved edge that duplicates could fill. The message is then dropped and counted.
func ReservedOrDropped(to, what string) Edge {
	return Edge{To: to, What: what, Full: mailbox.Drop, Reserved: true}
}

// Refusable is an edge whose sender handles a full mailbox itself.
func Refusable(to, what string) Edge { return Edge{To: to, What: what, Full: mailbox.Refuse} }

// Latest is an edge on which a new message replaces the pending one.
func Latest(to, what string) Edge { return Edge{To: to, What: what, Full: mailbox.Latest} }
