//go:build kubernetes

// Package kubernetes imports the package under test, so that go.mod keeps its dependencies.
package kubernetes

import _ "k8s.io/apiserver/pkg/storage/etcd3"
