package contract

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// PauseGauges returns the gauges that describe the pause of a topic. Exporters need them before a topic is known.
func PauseGauges(topic string, paused, overdue bool) []store.Gauge {
	return []store.Gauge{
		{Name: "paused", Help: "1 while the topic is paused.", Topic: topic, Value: oneIf(paused)},
		{Name: "pause_overdue", Help: "1 while a pause is past its safe limit.", Topic: topic, Value: oneIf(overdue)},
	}
}

// StoppedGauge returns the gauge that tells an exporter whether another listener may take this one's place.
func StoppedGauge(stopped bool) store.Gauge {
	return store.Gauge{Name: "stopped", Help: "1 once the listener is stopping or closed.", Value: oneIf(stopped)}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
