// Package demo sends the same orders without this library and with it, and counts the
// charges. Use this when you write a command that shows the library at work, as the
// quickstart and "dedupctl demo" do. Start with [Run].
//
// Two consumers charge orders while a producer sends them, some twice. After a quarter
// of the messages a consumer joins, after half of them one is stopped, and after three
// quarters one crashes: its connections are cut, and the orders that it was charging are
// not charged.
//
// The crash never comes between a charge and its record. There the order would be charged
// again, as README.md says. You can also kill the whole demo and start it again, if it has
// a ledger in a file and a store that survives; the ledger then counts charges with and
// without a record separately.
package demo
