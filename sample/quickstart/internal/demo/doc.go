// Package demo sends the same orders without this library and with it, and counts the
// charges. Start with [Run].
//
// Two consumers charge orders while a producer sends them, some twice. After a quarter
// of the messages a consumer joins, after half of them one is stopped, and after three
// quarters one crashes: its connections are cut, and the orders that it was charging are
// not charged.
//
// The crash never comes between a charge and its record. There the order would be charged
// again, as README.md says.
package demo
