// Package clients has recipes that put package anylistener into the receiving loop of Sarama and kafka-go. Copy the
// file of your client. docs/other-clients.md explains them.
package clients
