// Package tune implements sluice tune. It shows and changes the settings of running members, over their admin sockets
// or client URLs, and prints advice on what to change. Client offers the same to programs.
//
// The exit code is 0 on success, 1 if any member is unreachable or refuses, and 2 for invalid arguments.
package tune
