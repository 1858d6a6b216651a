// Package tune implements sluice tune. It shows and changes the settings of running members, over their admin sockets
// or client URLs, and prints advice on what to change. Client offers the same to programs.
//
// A command reads every member's settings and checks its arguments against them before it changes any member. An edit
// of one admission rule is computed from that member's own list, and fails if the list has changed in between.
//
// The exit code is 0 on success, 1 if any member is unreachable or refuses, and 2 for invalid arguments.
package tune
