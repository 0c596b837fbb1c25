// Package e2e tests the Kafka listener on a real broker and on an in-process one.
package e2e
