// Package listener tests whole RocketMQ consumers on real brokers and stores, with crashes, outages and chaos.
package listener
