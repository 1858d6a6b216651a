package cli

import "golang.org/x/sys/unix"

func replaceDescriptor(with, n int) error { return unix.Dup3(with, n, unix.O_CLOEXEC) }
