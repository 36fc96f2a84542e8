// Command mixed records and checks a history of a cluster that another process runs: see
// tests/mixed/histories.test.mjs. The clients, the traffic and the validation are those of etcd's
// robustness tests.
//
//	mixed record DIR NAME=ENDPOINT...   sends requests until its standard input ends
//	mixed check DIR                     validates the history against the logs in DIR/server-*
//
// It must be built with ../report/kvorum.go in etcd's package, as `cargo xtask test` does.
package main

import (
	"fmt"
	"os"

	"go.uber.org/zap"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	lg, err := zap.NewDevelopment(zap.IncreaseLevel(zap.ErrorLevel), zap.AddStacktrace(zap.PanicLevel))
	switch {
	case err != nil:
		return err
	case len(args) > 2 && args[0] == "record":
		return record(lg, args[1], args[2:])
	case len(args) == 2 && args[0] == "check":
		return check(lg, args[1])
	}
	return fmt.Errorf("usage: %s record DIR NAME=ENDPOINT... | check DIR", os.Args[0])
}
