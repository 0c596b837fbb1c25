// Package sqlite tests package sqlitestore with SQLite's driver, which the library's own module does not require.
package sqlite
