// Package reconcile tests reconcilers together with consumers that crash, on every store.
package reconcile
