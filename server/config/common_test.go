package config

import (
	"fmt"
)

// parserInput is one way to configure a member. Its fields are those that bench/oracle/parseconfig reads.
type parserInput struct {
	Args, Env []string
	File      []byte
}

func (in parserInput) String() string {
	return fmt.Sprintf("args %q env %q file %q", in.Args, in.Env, in.File)
}

func fileInput(text string) parserInput {
	return parserInput{Args: []string{"--config-file=config.yaml"}, File: []byte(text)}
}
