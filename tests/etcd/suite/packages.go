//go:build e2e

// Package suite imports the packages under test, so that go.mod keeps their dependencies.
package suite

import (
	_ "go.etcd.io/etcd/tests/v3/common"
	_ "go.etcd.io/etcd/tests/v3/e2e"
)
