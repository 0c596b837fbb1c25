// Package config tests package config/open with real stores and brokers.
package config
