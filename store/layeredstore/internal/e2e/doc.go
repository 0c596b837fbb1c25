// Package e2e tests the cache and the filter in front of real databases.
package e2e
