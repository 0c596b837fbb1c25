package settings

// checksumMark is the upper half of a fingerprint that a listener has built from a message's checksum, because the user
// has set none. It is part of the stored format.
const checksumMark = 0x6b61666b

// ChecksumFingerprint returns the fingerprint for a message's checksum.
func ChecksumFingerprint(checksum uint32) uint64 { return checksumMark<<32 | uint64(checksum) }

// IsChecksumFingerprint reports whether a fingerprint is from [ChecksumFingerprint].
func IsChecksumFingerprint(fingerprint uint64) bool { return fingerprint>>32 == checksumMark }
