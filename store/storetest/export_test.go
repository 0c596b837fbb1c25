package storetest

// Cases lets the tests of this package run single cases on wrong stores.
var Cases = allCases
