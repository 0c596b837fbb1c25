// Package e2e tests reconcilers together with consumers that crash, on every store.
package e2e
