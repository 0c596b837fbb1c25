package broker

import (
	"encoding/base64"
	"strings"
	"testing"
)

// The bodies are from the compressors of the Java client 5.3.3.
func TestBodiesOfJavaProducersAreDecompressed(t *testing.T) {
	t.Parallel()
	for codec, text := range map[string]string{
		"lz4":  "BCJNGGBwcyYAAAC/eyJubyI6IkExIn0LAP//////////////////////HlAiQTEifQAAAAA=",
		"zstd": "KLUv/QBYnAAAWHsibm8iOiJBMSJ9AQAi4b54AQEAAA==",
	} {
		body, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		got, err := Decompress(codec, body)
		if want := strings.Repeat(`{"no":"A1"}`, 400); err != nil || string(got) != want {
			t.Errorf("%s: got %d bytes, %v; want %d", codec, len(got), err, len(want))
		}
		if _, err := Decompress(codec, body[:len(body)/2]); err == nil {
			t.Errorf("%s: got no error for half of the body", codec)
		}
	}
}
