// Package kafka tests the Kafka listener on a real broker and on an in-process one.
package kafka
