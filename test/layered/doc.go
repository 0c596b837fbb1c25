// Package layered tests the cache and the filter in front of real databases.
package layered
