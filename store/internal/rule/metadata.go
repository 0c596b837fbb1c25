package rule

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// ValidateMetadata returns the error of the first entry that is not valid.
func ValidateMetadata(entries []store.Metadata) error {
	for _, m := range entries {
		if err := m.Validate(); err != nil {
			return err
		}
	}
	return nil
}
