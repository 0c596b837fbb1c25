// Package rmq has the RocketMQ code that the packages listener, txmsg and rmqadmin share: names and properties of
// messages, and the requests to name servers ([Client]) and brokers ([GroupClient]) that the RocketMQ client
// does not offer.
package rmq
