// The program that tests/api runs. It is a module of its own, so that Sluice does not depend on x/exp and x/tools.
module sluice/tests/tools/apidiff

go 1.26.0

require golang.org/x/exp v0.0.0-20261121134650-e1094eeca1b5

require golang.org/x/tools v0.53.0 // indirect
