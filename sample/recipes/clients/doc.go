// Package clients has recipes that put package anylistener into the receiving loop of Sarama and kafka-go. Copy
// sarama.go for Sarama, or reader.go for kafka-go. docs/other-clients.md explains them, and when to add kafkago.go.
package clients
